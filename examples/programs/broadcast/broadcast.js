#!/usr/bin/env node
// A node for Maelstrom's broadcast workload. It forwards each new message to its neighbours in the
// topology, and retries every second until the neighbour acknowledges it.
//
// With the argument `--give-up` it has a bug: it stops after 10 attempts. Short partitions do no
// harm, but a long one loses messages.

"use strict";

const readline = require("node:readline");

/**
 * @typedef {{ type: string, [field: string]: any }} Body
 * @typedef {{ src: string, dest: string, body: Body }} Envelope
 */

const RETRY_INTERVAL_MS = 1000;
const MAX_ATTEMPTS = process.argv.includes("--give-up") ? 10 : Infinity;
/** An error code of Maelstrom's protocol. */
const NOT_SUPPORTED = 10;

let nodeId = "";
/** @type {string[]} */
let neighbours = [];
/** @type {Set<number>} */
const messages = new Set();

let nextMsgId = 1;
/** @type {Map<number, NodeJS.Timeout>} The timer of each unacknowledged request, by `msg_id`. */
const retryTimers = new Map();

/** @param {Envelope} envelope */
function onEnvelope(envelope) {
  const body = envelope.body;

  switch (body.type) {
    case "init":
      nodeId = body.node_id;
      reply(envelope, { type: "init_ok" });
      break;

    case "topology":
      neighbours = body.topology[nodeId];
      reply(envelope, { type: "topology_ok" });
      break;

    case "broadcast":
      onBroadcast(body.message, envelope.src);
      reply(envelope, { type: "broadcast_ok" });
      break;

    case "broadcast_ok":
      clearTimeout(retryTimers.get(body.in_reply_to));
      retryTimers.delete(body.in_reply_to);
      break;

    case "read":
      reply(envelope, { type: "read_ok", messages: [...messages] });
      break;

    default:
      // An answer to a reply could start an endless exchange of errors.
      if (body.in_reply_to === undefined) {
        reply(envelope, { type: "error", code: NOT_SUPPORTED, text: `unknown type ${body.type}` });
      }
  }
}

/**
 * @param {number} message
 * @param {string} sender
 */
function onBroadcast(message, sender) {
  if (messages.has(message)) {
    return;
  }
  messages.add(message);

  for (const neighbour of neighbours) {
    if (neighbour !== sender) {
      forward(neighbour, message);
    }
  }
}

/**
 * All attempts share one `msg_id`, so a late acknowledgement also ends the retries.
 * @param {string} neighbour
 * @param {number} message
 */
function forward(neighbour, message) {
  const msgId = nextMsgId;
  nextMsgId += 1;

  let attempts = 0;

  function attempt() {
    if (attempts === MAX_ATTEMPTS) {
      console.error(`giving up on message ${message} for ${neighbour}`);
      retryTimers.delete(msgId);
      return;
    }

    attempts += 1;
    send(neighbour, { type: "broadcast", msg_id: msgId, message });
    retryTimers.set(msgId, setTimeout(attempt, RETRY_INTERVAL_MS));
  }

  attempt();
}

/**
 * @param {Envelope} request
 * @param {Body} body
 */
function reply(request, body) {
  send(request.src, { ...body, in_reply_to: request.body.msg_id });
}

/**
 * @param {string} dest
 * @param {Body} body
 */
function send(dest, body) {
  console.log(JSON.stringify({ src: nodeId, dest, body }));
}

const input = readline.createInterface({ input: process.stdin });
input.on("line", (line) => onEnvelope(JSON.parse(line)));
