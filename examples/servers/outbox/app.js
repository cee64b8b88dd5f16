// Takes orders over HTTP, and ships each one. An order passes the table `outbox`, and a queue.
// @ts-check
const http = require("node:http");
const { setTimeout: sleep } = require("node:timers/promises");
const mqtt = require("mqtt");
const mysql = require("mysql2/promise");

const { DATABASE_URL, QUEUE_URL = "", RELAY } = process.env;
const database = mysql.createPool({ uri: DATABASE_URL, connectTimeout: 1000 });
const session = { clientId: "app", clean: false, keepalive: 2, connectTimeout: 1000 };
const queue = mqtt.connect(QUEUE_URL, session);

/** @type {(sql: string, ...values: number[]) => Promise<number[]>} Returns the column `id`. */
async function query(sql, ...values) {
  const [rows] = await database.query({ sql, values, timeout: 1000 });
  return Array.isArray(rows) ? rows.map((/** @type {any} */ row) => row.id) : [];
}

/** @type {(error: Error) => void} */
const log = (error) => console.log(error.message);

// An order stays in the outbox until it is shipped, or with RELAY=forget until the queue has it.
async function relay() {
  await query("DELETE FROM outbox WHERE id IN (SELECT id FROM shipments)");

  for (const id of await query("SELECT id FROM outbox")) {
    queue.publish("orders", `${id}`, { qos: 1 }, (error) => {
      if (!error && RELAY === "forget") query("DELETE FROM outbox WHERE id = ?", id).catch(log);
    });
  }
}

queue.on("error", log);
queue.on("connect", () => queue.subscribe("orders", { qos: 1 }, () => {}));

/**
 * The acknowledgement waits for the row.
 * @param {{ payload: Buffer | string }} packet
 * @param {() => void} acknowledge
 */
queue.handleMessage = async (packet, acknowledge) => {
  const ship = () => query("INSERT IGNORE INTO shipments VALUES (?)", Number(packet.payload));
  while (!(await ship().catch(log))) await sleep(100);
  acknowledge();
};

// `PUT /7` takes the order 7, and `GET /` lists the shipments.
http.createServer((request, response) => {
  const result = request.method === "PUT"
    ? query("INSERT INTO outbox VALUES (?)", Number(request.url?.slice(1)))
    : query("SELECT id FROM shipments");

  result.then(
    (ids) => response.end(JSON.stringify(ids)),
    (error) => response.writeHead(500).end(error.message),
  );
}).listen(5000);

(async () => {
  for (;; await sleep(500)) {
    if (queue.connected) await relay().catch(log);
  }
})();
