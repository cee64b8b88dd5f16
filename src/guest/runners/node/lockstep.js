// The lock-step protocol on the real stdin and stdout. All calls block, so a turn can end anywhere,
// also in the middle of a callback of the program.

"use strict";

// These are taken before other files of the runner replace them.
const { readSync, writeSync } = require("node:fs");
const exitAtOnce = /** @type {(code: number) => never} */ (Reflect.get(process, "reallyExit"));

/**
 * @typedef {object} Turn
 * @property {string} kind The first word of the line, such as `message`.
 * @property {bigint} monotonicNs
 * @property {bigint} wallNs
 * @property {string} argument The seed or the message.
 */

const BUFFER_SIZE = 64 * 1024;
const LINE_FEED = 0x0a;
const TURN = /^(\w+) (\d+) (\d+) ?/;

const readBuffer = Buffer.allocUnsafe(BUFFER_SIZE);
/** @type {Buffer} */
let unread = Buffer.alloc(0);
let unwritten = "";
let messages = 0;
let wasUnflushed = false;

/**
 * Returns the first turn.
 * @param {Buffer} alreadyRead
 */
function open(alreadyRead) {
  unread = alreadyRead;

  // An unchanged program has no way to use the records of the simulated disk.
  let line = readLine();
  while (!line.startsWith("start ")) {
    line = readLine();
  }

  return parseTurn(line);
}

/**
 * Ends this turn, and returns the next one.
 * @param {bigint | undefined} deadlineNs
 * @param {boolean} isUnflushed Whether stdout keeps output.
 */
function endTurn(deadlineNs, isUnflushed) {
  if (isUnflushed !== wasUnflushed) {
    wasUnflushed = isUnflushed;
    writeLine(isUnflushed ? "unflushed" : "flushed");
  }

  writeLine(deadlineNs === undefined ? "idle" : `idle ${deadlineNs}`);
  flush();

  const turn = parseTurn(readLine());
  messages += Number(turn.kind === "message");
  return turn;
}

/** Counts the turns with input, and the lines of stdout. */
function countMessages() {
  return messages;
}

/** @param {string} line */
function writeLine(line) {
  messages += Number(line.startsWith("send "));
  unwritten += `${line}\n`;
  if (unwritten.length >= BUFFER_SIZE) {
    flush();
  }
}

function flush() {
  const bytes = Buffer.from(unwritten);
  unwritten = "";

  try {
    let offset = 0;
    while (offset < bytes.length) {
      offset += writeSync(1, bytes, offset);
    }
  } catch {
    // The simulator has ended. A program that caught the error could outlive it.
    exitAtOnce(1);
  }
}

/** Ends the process at the end of stdin, because the simulator has then ended. */
function readLine() {
  const parts = [];
  while (!unread.includes(LINE_FEED)) {
    // The next read overwrites the buffer, so the start of a long line needs a copy.
    if (unread.length > 0) {
      parts.push(Buffer.from(unread));
    }

    const size = readSync(0, readBuffer, 0, BUFFER_SIZE, null);
    if (size === 0) {
      exitAtOnce(0);
    }
    unread = readBuffer.subarray(0, size);
  }

  const lineEnd = unread.indexOf(LINE_FEED);
  parts.push(unread.subarray(0, lineEnd));
  unread = unread.subarray(lineEnd + 1);

  return Buffer.concat(parts).toString();
}

/**
 * @param {string} line
 * @returns {Turn}
 */
function parseTurn(line) {
  const match = TURN.exec(line);
  if (match === null) {
    throw new Error(`expected a turn of the lock-step protocol, found: ${line}`);
  }

  return {
    kind: match[1],
    monotonicNs: BigInt(match[2]),
    wallNs: BigInt(match[3]),
    argument: line.slice(match[0].length),
  };
}

module.exports = { open, endTurn, countMessages, writeLine, flush };
