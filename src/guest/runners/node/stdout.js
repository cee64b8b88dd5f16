// The program's stdout and stderr, whose lines become `send` and `log` lines. The console writes
// to these streams.

"use strict";

const { Writable } = require("node:stream");
const { StringDecoder } = require("node:string_decoder");
const lockstep = require("./lockstep.js");
const { replace } = require("./patch.js");

/** A longer line is a flood for the simulator, so the runner need not wait for its end. */
const MAX_LINE_LENGTH = 65 * 1024 * 1024;

/** Collects writes into lines. */
class Output {
  #word;
  #decoder = new StringDecoder("utf8");
  #partialLine = "";

  /** @param {"send" | "log"} word */
  constructor(word) {
    this.#word = word;
  }

  /** @param {string | NodeJS.ArrayBufferView} data A write can end inside a character. */
  write(data) {
    const lines = this.#decoder.write(data).split("\n");
    lines[0] = this.#partialLine + lines[0];
    this.#partialLine = lines.pop() ?? "";

    for (const line of lines) {
      lockstep.writeLine(`${this.#word} ${line}`);
    }

    // The last lines before an endless loop explain it.
    if (this.#word === "log" && lines.length > 0) {
      lockstep.flush();
    }
    if (this.#partialLine.length > MAX_LINE_LENGTH) {
      this.finishLine();
    }
  }

  hasOpenLine() {
    return this.#partialLine !== "";
  }

  finishLine() {
    if (this.hasOpenLine()) {
      this.write("\n");
    }
  }
}

const messages = new Output("send");
const logs = new Output("log");
const messageStream = createStream(messages, 1);

function install() {
  replace(process, { stdout: messageStream, stderr: createStream(logs, 2) });
}

/** A stream keeps its output after `cork`. */
function isUnflushed() {
  return messages.hasOpenLine() || messageStream.writableLength > 0;
}

/**
 * @param {Output} output
 * @param {number} fd
 */
function createStream(output, fd) {
  const stream = new Writable({
    decodeStrings: false,
    write(data, encoding, done) {
      const needsDecoding = typeof data === "string" && encoding !== "utf8";
      output.write(needsDecoding ? Buffer.from(data, encoding) : data);
      done();
    },
  });

  // Programs use this private method of Node.js to make a pipe synchronous, which this stream is.
  const handle = { setBlocking: () => 0 };

  return Object.assign(stream, { fd, _handle: handle });
}

/** Passes on everything that the program has written, because the process ends. */
function flush() {
  messages.finishLine();
  logs.finishLine();
  lockstep.flush();
}

module.exports = { messages, logs, install, isUnflushed, flush };
