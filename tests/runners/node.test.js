// Tests of the Node.js runner: `node --test tests/runners/node.test.js`. An expected line starts
// with the simulated time in ms. Fractions come from clock readings, which cost 1 µs each.

"use strict";

const assert = require("node:assert/strict");
const path = require("node:path");
const { test } = require("node:test");
const { run, runFile } = require("./node_driver.js");

const BROADCAST = path.join(__dirname, "../../examples/programs/broadcast/broadcast.js");
const TWO_MESSAGES = [
  { atMs: 5, message: '"a"' },
  { atMs: 7, message: '"ü"' },
];

/**
 * @param {import("./node_driver.js").Result} result
 * @param {string[]} lines
 */
function assertLines(result, lines) {
  assert.equal(result.stderr, "");
  assert.deepEqual(result.lines, lines);
}

/** Each program prints the lines that it reads. */
const READERS = {
  readline: `
    const input = require("readline").createInterface(process.stdin, process.stdout);
    input.on("line", console.log);`,

  "readline/promises": `
    import { createInterface } from "node:readline/promises";
    import { stdin } from "node:process";
    for await (const line of createInterface({ input: stdin })) {
      console.log(line);
    }`,

  "for await": `
    import process from "node:process";
    for await (const chunk of process.stdin) {
      process.stdout.write(chunk);
    }`,

  "data events": `
    process.stdin.setEncoding("utf8");
    process.stdin.on("data", (text) => console.log(text.trim()));`,

  "readable events": `
    process.stdin.on("readable", () => {
      for (let byte = process.stdin.read(1); byte !== null; byte = process.stdin.read(1)) {
        process.stdout.write(byte);
      }
    });`,

  pipe: `process.stdin.pipe(process.stdout);`,

  "fs.readSync": `
    const fs = require("fs");
    const fd = fs.openSync("/dev/stdin", "r");
    const buffer = Buffer.alloc(3);
    while (fs.readSync(fd, buffer, 1, 1, null) === 1) {
      fs.writeSync(1, buffer, 1, 1);
    }`,

  "file streams of descriptors": `
    const fs = require("fs");
    fs.createReadStream(null, { fd: 0 }).pipe(fs.createWriteStream(null, { fd: 1 }));`,

  "file streams of paths": `
    const fs = require("fs");
    fs.createReadStream("/dev/stdin").pipe(fs.createWriteStream("/dev/stdout"));`,

  "a file handle": `
    import { appendFile, open } from "node:fs/promises";
    const file = await open("/dev/stdin");
    for await (const line of file.readLines()) {
      await appendFile("/dev/stdout", line + "\\n");
    }`,
};

for (const [form, source] of Object.entries(READERS)) {
  test(`stdin works with ${form}`, async () => {
    const name = source.includes("import") ? "program.mjs" : "program.js";
    const result = await run(source, { name, events: TWO_MESSAGES });

    assertLines(result, ['5 send "a"', '7 send "ü"']);
    assert.equal(result.hasEnded, false);
    assert.equal(result.status, 0);
  });
}

test("a message can be larger than the buffers", async () => {
  const message = JSON.stringify("ü".repeat(200_000));
  const result = await run(READERS.readline, { events: [{ atMs: 1, message }, ...TWO_MESSAGES] });

  assertLines(result, [`1 send ${message}`, '5 send "a"', '7 send "ü"']);
});

test("messages wait while stdin is paused", async () => {
  const source = `
    process.stdin.pipe(process.stdout);
    process.stdin.pause();
    setTimeout(() => process.stdin.resume(), 10);
    setTimeout(() => process.stdin.pause(), 20);`;
  const result = await run(source, { events: TWO_MESSAGES });

  assertLines(result, ['10 send "a"', '10 send "ü"']);
  assert.equal(result.hasEnded, true);
});

test("writes become lines in their order", async () => {
  const result = await run(`
    const fs = require("fs");
    process.stdout._handle.setBlocking(true);
    process.stdout.write("a", () => console.log("d"));
    fs.writeSync(1, "b");
    console.warn("%d%s", 1, "x", { y: [2] });
    fs.writeFileSync(2, "two\\nlines\\n");
    process.stdout.write("630a", "hex");
    setTimeout(() => process.stdout.write("no line break"), 3);`);

  assertLines(result, [
    "0 log 1x { y: [ 2 ] }",
    "0 log two",
    "0 log lines",
    "0 send abc",
    "0 send d",
    "3 send no line break",
  ]);
});

test("a CommonJS program starts as with `node FILE`", async () => {
  const source = `#!/usr/bin/env node
    console.log(require.main === module, process.argv[1] === __filename, process.argv.slice(2));
    console.log(process.execArgv, typeof fs, typeof load, "require" in global, "module" in global);
    console.log(require("./library.js"));`;
  const files = { "library.js": "module.exports = require.main === module;" };
  const result = await run(source, { name: "program", files, args: ["--help", "-e"] });

  assertLines(result, [
    "0 send true true [ '--help', '-e' ]",
    "0 send [] undefined undefined false false",
    "0 send false",
  ]);
});

test("ticks, promises, immediates and timers keep their order", async () => {
  const result = await run(`
    const order = [];
    function schedule(name) {
      order.push(name);
      Promise.resolve().then(() => order.push(name + ".promise"));
      process.nextTick(() => order.push(name + ".tick"));
    }
    setTimeout(() => {
      schedule("t1");
      setImmediate(schedule, "i3");
    }, 0);
    setTimeout(schedule, 1, "t2");
    setImmediate(() => {
      schedule("i1");
      clearImmediate(cancelled);
    });
    const cancelled = setImmediate(schedule, "i2");
    schedule("main");
    process.on("exit", () => console.log(order.join(" ")));`);

  const names = ["main", "i1", "t1", "t2", "i3"];
  const order = names.map((name) => `${name} ${name}.tick ${name}.promise`);
  assertLines(result, [`1 send ${order.join(" ")}`]);
});

test("timeouts have the methods of Node.js", async () => {
  const result = await run(`
    const { AsyncLocalStorage } = require("async_hooks");
    const refreshed = setTimeout(console.log, 10, "refreshed");
    setTimeout(() => refreshed.refresh(), 5);
    setTimeout(() => refreshed.refresh(), 20);
    clearTimeout(Number(setTimeout(console.log, 1, "cleared by id")));
    setTimeout(console.log, 1, "closed").close().refresh();
    setTimeout(console.log, "2.9", "truncated").unref().ref();
    setInterval(console.log, 14, "unref").unref();

    let periods = 0;
    require("timers").setInterval(function () {
      periods += 1;
      console.log("period", periods, this.hasRef());
      if (periods === 2) {
        clearInterval(this);
      }
    }, 4);

    const storage = new AsyncLocalStorage();
    storage.run("context", () => setTimeout(() => console.log(storage.getStore()), 3));`);

  assertLines(result, [
    "2 send truncated",
    "3 send context",
    "4 send period 1 true",
    "8 send period 2 true",
    "14 send unref",
    "15 send refreshed",
    "28 send unref",
    "30 send refreshed",
  ]);
  assert.equal(result.hasEnded, true);
});

test("many timeouts fire by deadline, then by age", async () => {
  const result = await run(`
    for (let age = 0; age < 200; age += 1) {
      setTimeout(console.log, 1 + ((age * 37) % 23), "%d", age);
    }`);

  const ages = [...Array(200).keys()];
  const lines = ages.map((age) => `${1 + ((age * 37) % 23)} send ${age}`);
  lines.sort((left, right) => parseInt(left) - parseInt(right));
  assertLines(result, lines);
});

test("after a pause, each due timer fires once", async () => {
  const source = `
    setInterval(console.log, 10, "interval");
    setTimeout(console.log, 25, "timeout");`;
  const result = await run(source, { events: [{ atMs: 15, pauseMs: 50 }], untilMs: 80 });

  assertLines(result, [
    "10 send interval",
    "65 send interval",
    "65 send timeout",
    "75 send interval",
  ]);
});

test("timers work as promises and signals", async () => {
  const source = `
    import { setTimeout as withCallback } from "node:timers";
    import { scheduler, setImmediate, setInterval, setTimeout } from "node:timers/promises";
    import { promisify } from "node:util";
    console.log(await setTimeout(10, "sleep"), await setImmediate("immediate"));
    console.log(await promisify(withCallback)(10, "promisify"));
    await scheduler.wait(10);
    setTimeout(1000, "", { ref: false }).then(console.log);

    const signal = AbortSignal.timeout(25);
    setTimeout(1000, "", { signal }).catch((error) => console.log(error.code, error.cause.name));
    try {
      for await (const value of setInterval(10, "period", { signal })) {
        console.log(value);
      }
    } catch (error) {
      console.log(error.name);
    }`;
  const result = await run(source, { files: { "package.json": '{ "type": "module" }' } });

  assertLines(result, [
    "10 send sleep immediate",
    "20 send promisify",
    "40 send period",
    "50 send period",
    "55 send ABORT_ERR TimeoutError",
    "55 send AbortError",
  ]);
  assert.equal(result.hasEnded, true);
});

test("clocks follow the simulator, and readings cost 1 µs", async () => {
  const source = `
    class Stamp extends Date {}
    const start = process.hrtime();
    console.log(process.hrtime.bigint(), process.hrtime(start), performance.timeOrigin);
    console.log(new Stamp() instanceof Date, new Date().constructor === Date, new Date(5));
    console.time("timer");
    performance.mark("start");

    setTimeout(() => {
      console.log(Date.now(), new Stamp().toISOString(), Date().slice(0, 24));
      console.log(performance.now(), process.uptime().toFixed(6), performance.timeOrigin);
      console.log(performance.measure("span", "start").duration.toFixed(3));
      console.log(new Intl.DateTimeFormat("en-US").format());
      console.timeEnd("timer");
    }, 2000);`;
  const result = await run(source, { events: [{ atMs: 1, wallStepMs: -5000 }] });

  assertLines(result, [
    "0 send 10000000000002001n [ 0, 2000 ] 1704067200000",
    "0 send true true 1970-01-01T00:00:00.005Z",
    "2000.007 send 1704067197000 2023-12-31T23:59:57.000Z Sun Dec 31 2023 23:59:57",
    "2000.007 send 2000.011 2.000012 1704067200000",
    "2000.007 send 2000.006",
    "2000.007 send 12/31/2023",
    "2000.007 send timer: 2.000s",
  ]);
});

test("blocking waits let time pass, and hold back callbacks", async () => {
  const source = `
    process.stdin.pipe(process.stdout);
    setTimeout(console.log, 1, "timeout");

    const cell = new Int32Array(new SharedArrayBuffer(4));
    console.log(Atomics.wait(cell, 0, 1, 100), Atomics.wait(cell, 0, 0, 6));

    const endMs = Date.now() + 4;
    while (Date.now() < endMs) {}
    console.log("polled");`;

  assertLines(await run(source, { events: TWO_MESSAGES }), [
    "6 send not-equal timed-out",
    "10 send polled",
    "10 send timeout",
    '10 send "a"',
    '10 send "ü"',
  ]);
});

test("an endless chain of immediates becomes waits", async () => {
  const source = `
    let rounds = 0;
    function poll() {
      rounds += 1;
      setImmediate(poll);
    }
    poll();
    process.stdin.on("data", () => console.log("message after", rounds));
    setTimeout(() => console.log("timeout after", rounds), 3);`;
  const result = await run(source, { events: [{ atMs: 1.5, message: "1" }], untilMs: 5 });

  assertLines(result, ["1.5 send message after 1020", "3 send timeout after 1041"]);
});

test("real asynchronous work takes no simulated time", async () => {
  const source = `
    const fs = require("fs");
    const { promisify } = require("util");
    async function work() {
      const text = await fs.promises.readFile(__dirname + "/data.txt");
      const packed = await promisify(require("zlib").gzip)(text);
      const key = await promisify(require("crypto").pbkdf2)(text, "salt", 5000, 8, "sha256");
      const library = await import("./library.mjs");
      console.log(String(text), packed.length > 0, key.length, library.host);
    }
    setTimeout(work, 5);
    setTimeout(console.log, 5, "next callback");`;
  const files = {
    "data.txt": "data",
    "library.mjs": 'import { hostname } from "node:os"; export const host = hostname();',
  };
  const result = await run(source, { files });

  assertLines(result, ["5 send data true 8 localhost", "5 send next callback"]);
  assert.equal(result.turns, 1);
});

test("the seed determines every random value", async () => {
  const source = `
    import crypto, { randomBytes, randomFillSync, randomInt, randomUUID } from "node:crypto";
    import { promisify } from "node:util";
    console.log(randomUUID());
    console.log(crypto.webcrypto.randomUUID());
    console.log(randomFillSync(Buffer.alloc(10), 1, 8).toString("hex"));
    console.log(Math.random());
    console.log(process.pid);
    console.log(randomBytes(8));
    console.log(randomInt(2 ** 40));
    console.log(await promisify(randomBytes)(8));
    console.log(await promisify(randomInt)(-(2 ** 40), 0));
    console.log(await promisify(crypto.randomFill)(new Uint32Array(2)));
    console.log(crypto.getRandomValues(new BigUint64Array(1)));
    console.log((globalThis.crypto ?? crypto.webcrypto).getRandomValues(new Uint16Array(4)));`;
  const first = await run(source, { name: "program.mjs", seed: 2n ** 63n });
  const again = await run(source, { name: "program.mjs", seed: 2n ** 63n });
  const other = await run(source, { name: "program.mjs", seed: 2n ** 63n + 1n });

  assertLines(again, first.lines);
  assert.equal(first.lines.length, 12);
  for (const [index, line] of first.lines.entries()) {
    assert.notEqual(other.lines[index], line);
  }

  const uuid = /^0 send \w{8}-\w{4}-4\w{3}-[89ab]\w{3}-\w{12}$/;
  assert.match(first.lines[0], uuid);
  assert.match(first.lines[1], uuid);
  assert.match(first.lines[2], /^0 send 00\w{16}00$/);
});

test("random numbers cover their range evenly", async () => {
  const result = await run(`
    const { randomInt } = require("crypto");
    const counts = {};
    for (let draw = 0; draw < 4000; draw += 1) {
      const pair = [Math.floor(Math.random() * 2), randomInt(5, 7)];
      counts[pair] = (counts[pair] ?? 0) + 1;
    }
    console.log(JSON.stringify(counts));`);

  const counts = JSON.parse(result.lines[0].slice("0 send ".length));
  assert.deepEqual(Object.keys(counts).sort(), ["0,5", "0,6", "1,5", "1,6"]);
  for (const count of Object.values(counts)) {
    // Four standard deviations.
    assert.ok(Math.abs(count - 1000) < 110, `${count}`);
  }
});

test("an uncaught error logs a trace without the folder", async () => {
  const source = `setTimeout(function fail() {
    console.log("before");
    throw new Error("broken");
  }, 4);`;
  const result = await run(source);

  assert.deepEqual(result.lines.slice(0, 3), [
    "4 send before",
    "4 log Uncaught Error: broken",
    "4 log     at Timeout.fail (program.js:3:11)",
  ]);
  assert.doesNotMatch(result.lines.join("\n"), /atropos/);
  assert.equal(result.status, 1);
});

test("an unhandled rejection ends the program", async () => {
  const result = await run(`
    Promise.reject(new RangeError("rejected"));
    setTimeout(console.log, 1, "too late");`);

  assert.equal(result.lines[0], "0 log Uncaught RangeError: rejected");
  assert.doesNotMatch(result.lines.join("\n"), /too late/);
  assert.equal(result.status, 1);
});

test("a syntax error in an ES module names its line", async () => {
  const result = await run("\nconst = 1;", { name: "program.mjs" });

  assert.match(result.stderr, /program\.mjs:2/);
  assert.equal(result.status, 1);
});

test("a program with error handlers continues", async () => {
  const source = `
    process.on("uncaughtException", (error) => console.log("caught", error.message));
    process.on("unhandledRejection", (reason) => console.log("rejected", reason));
    process.stdin.on("data", (data) => {
      throw new Error(String(data).trim());
    });
    setInterval(() => {
      Promise.reject("promise");
      throw new Error("interval");
    }, 6);`;

  assertLines(await run(source, { events: TWO_MESSAGES, untilMs: 12 }), [
    '5 send caught "a"',
    "6 send caught interval",
    "6 send rejected promise",
    '7 send caught "ü"',
    "12 send caught interval",
    "12 send rejected promise",
  ]);
});

test("process.exit keeps the output and the code", async () => {
  const result = await run(`
    process.on("exit", (code) => console.error("exit", code));
    setInterval(() => {
      console.log("last");
      process.exit(3);
    }, 2);`);

  assertLines(result, ["2 send last", "2 log exit 3"]);
  assert.equal(result.status, 3);
});

test("a program ends when nothing keeps it alive", async () => {
  const result = await run(`
    const input = require("readline").createInterface({ input: process.stdin });
    setTimeout(() => input.close(), 2);
    process.once("beforeExit", () => setTimeout(console.log, 3, "revived"));
    process.exitCode = 5;`);

  assertLines(result, ["5 send revived"]);
  assert.equal(result.hasEnded, true);
  assert.equal(result.status, 5);
});

test("a program can signal itself", async () => {
  const result = await run(`
    process.once("SIGTERM", (signal) => {
      console.log(signal);
      process.kill(process.pid, "SIGKILL");
    });
    process.kill(process.pid);`);

  assertLines(result, ["0 send SIGTERM", "0 kills"]);
  assert.equal(result.status, "SIGKILL");
});

test("a program that catches all errors ends with the simulator", async () => {
  const source = `
    for (;;) {
      try {
        require("fs").writeSync(1, "flood\\n");
      } catch {}
    }`;
  const result = await run(source, { closesOutput: true });

  assert.equal(result.status, 1);
});

test("features that cannot be simulated throw", async () => {
  // Should a guard fail, its call still reaches nothing outside the folder of the test.
  const result = await run(`
    const socket = __dirname + "/socket";
    const attempts = [
      () => require("http").get({ socketPath: socket }),
      () => require("node:net").createServer().listen(socket),
      () => fetch("data:,"),
      () => require("child_process").exec("true"),
      () => require("child_process").execSync("true"),
      () => new (require("worker_threads").Worker)("", { eval: true }),
      () => new MessageChannel(),
      () => require("crypto").generateKeyPairSync("ed25519"),
      () => require("fs").readFileSync(0),
      () => require("fs").watch(__dirname),
      () => require("fs").promises.watch(__dirname),
    ];
    for (const attempt of attempts) {
      try {
        attempt();
      } catch (error) {
        console.log(error.code);
      }
    }`);

  assertLines(result, Array(11).fill("0 send ERR_ATROPOS_UNSUPPORTED"));
});

/**
 * Returns the times at which the example forwards a message to its neighbour, which acknowledges
 * it after 12.5 s.
 * @param {string[]} args
 */
async function listForwardTimes(args) {
  /** @type {(atMs: number, src: string, body: object) => { atMs: number, message: string }} */
  const receive = (atMs, src, body) => ({ atMs, message: JSON.stringify({ src, body }) });

  const events = [
    receive(0, "c0", { type: "init", msg_id: 1, node_id: "n0" }),
    receive(0, "c0", { type: "topology", msg_id: 2, topology: { n0: ["n1", "n2"] } }),
    receive(0, "n2", { type: "broadcast", msg_id: 1, message: 7 }),
    receive(1, "n2", { type: "broadcast", msg_id: 1, message: 7 }),
    receive(12_500, "n1", { type: "broadcast_ok", in_reply_to: 1 }),
  ];
  const result = await runFile(BROADCAST, { args, events });

  const forwards = result.lines.filter((line) => line.includes('"type":"broadcast"'));
  return forwards.map((line) => parseInt(line) / 1000);
}

test("the example retries until the acknowledgement", async () => {
  assert.deepEqual(await listForwardTimes([]), [...Array(13).keys()]);
});

test("the example with --give-up stops after 10 attempts", async () => {
  assert.deepEqual(await listForwardTimes(["--give-up"]), [...Array(10).keys()]);
});
