// The readers of the program's stdin: the stream `process.stdin`, and reads of file descriptor 0.
// The input never ends, and each read returns at most the messages of one turn.

"use strict";

const { Readable } = require("node:stream");
const clock = require("./clock.js");
const inbox = require("./inbox.js");
const { replace } = require("./patch.js");

/** @type {{ target: Uint8Array, done: (size: number) => void }[]} */
const pendingReads = [];
let streamWantsData = false;
let streamHasRef = true;

class Stdin extends Readable {
  fd = 0;

  _read() {
    streamWantsData = true;
  }

  ref() {
    streamHasRef = true;
    return this;
  }

  unref() {
    streamHasRef = false;
    return this;
  }
}

const stream = new Stdin();

function install() {
  replace(process, { stdin: stream });
}

/**
 * Blocks until a message has arrived, and returns the number of bytes read.
 * @param {Uint8Array} target
 */
function readSync(target) {
  if (target.length === 0) {
    return 0;
  }

  while (inbox.isEmpty()) {
    clock.waitForTurn();
  }

  return inbox.take(target.length).copy(target);
}

/**
 * @param {Uint8Array} target
 * @param {(size: number) => void} done
 */
function read(target, done) {
  pendingReads.push({ target, done });
}

function keepsAlive() {
  return pendingReads.length > 0 || (streamHasRef && isStreamReading());
}

function canDeliver() {
  return !inbox.isEmpty() && (pendingReads.length > 0 || isStreamReading());
}

/** Passes the oldest message to a reader. Requires `canDeliver()`. */
function deliver() {
  const pendingRead = pendingReads.shift();
  if (pendingRead !== undefined) {
    pendingRead.done(readSync(pendingRead.target));
    return;
  }

  streamWantsData = false;
  try {
    stream.push(inbox.take(Infinity));
  } catch (error) {
    // The stream asks for more only if `push` returns, but a program can survive an exception.
    streamWantsData = true;
    throw error;
  }
}

/** As in Node.js, pausing the stream stops the reading, and so lets the program end. */
function isStreamReading() {
  const isPaused = stream.readableFlowing === false && stream.listenerCount("readable") === 0;
  return streamWantsData && !isPaused && !stream.destroyed;
}

module.exports = { install, readSync, read, keepsAlive, canDeliver, deliver };
