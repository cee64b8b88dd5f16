// Runs a program in the Node.js runner, and takes the part of the simulator in the lock-step
// protocol. The command line and the files come from `runners.rs`, so they are those of atropos.

"use strict";

const { spawn } = require("node:child_process");
const { once } = require("node:events");
const fs = require("node:fs");
const os = require("node:os");
const path = require("node:path");
const readline = require("node:readline");

/**
 * @typedef {object} Event
 * @property {number} atMs
 * @property {string} [message]
 * @property {number} [wallStepMs] A step of the wall clock.
 * @property {number} [pauseMs] The next turn comes no earlier than this much later.
 *
 * @typedef {object} Options
 * @property {string} [name] The file name of the program.
 * @property {Record<string, string>} [files] Further files beside the program.
 * @property {string[]} [args]
 * @property {Event[]} [events] In the order of their times.
 * @property {bigint} [seed]
 * @property {number} [untilMs]
 * @property {boolean} [closesOutput] Closes the program's stdout, as a killed simulator does.
 *
 * @typedef {object} Result
 * @property {string[]} lines The `send` and `log` lines, each after the time of its turn in ms.
 * @property {number} turns
 * @property {boolean} hasEnded Whether the program ended by itself.
 * @property {number | string} status The exit code, or the name of a signal.
 * @property {string} stderr
 */

const GUEST = path.join(__dirname, "../../src/guest");
/** Beyond 2^53, so that a runner with floating-point clocks fails. */
const START_NS = 10n ** 16n + 1n;
/** 2024-01-01T00:00:00Z */
const START_WALL_NS = 1_704_067_200n * 10n ** 9n;
const WATCHDOG_MS = 60_000;

const runner = readRunner();

function readRunner() {
  const rust = fs.readFileSync(path.join(GUEST, "runners.rs"), "utf8");
  const constant = /const NODE.*?\n};/s.exec(rust)?.[0] ?? "";

  /** @param {string} name Returns the strings in the value of this field. */
  const readField = (name) => {
    const value = new RegExp(`\\b${name}: (.*?[\\])]),\\n(?: {4}\\S|})`, "s").exec(constant)?.[1];
    return [...(value ?? "").matchAll(/"(.*?)"/g)].map((match) => match[1]);
  };

  /** @param {string} name */
  const readPairs = (name) => {
    const strings = readField(name);
    return strings.flatMap((key, index) => (index % 2 === 0 ? [[key, strings[index + 1]]] : []));
  };

  /** @param {string} file */
  const readSource = (file) => fs.readFileSync(path.join(GUEST, file), "utf8");

  const files = readPairs("files").map(([name, file]) => [name, readSource(file)]);
  return {
    args: [...readField("flags"), readSource(readField("boot")[0]), ...readField("separator")],
    environment: Object.fromEntries(readPairs("environment")),
    files: Object.fromEntries(files),
  };
}

/**
 * Runs the text of a program in a new folder.
 * @param {string} source
 * @param {Options} [options]
 */
async function run(source, options = {}) {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), "atropos-node-"));
  const name = options.name ?? "program.js";

  try {
    for (const [file, text] of Object.entries({ ...options.files, [name]: source })) {
      fs.writeFileSync(path.join(folder, file), text);
    }
    return await runFile(path.join(folder, name), options);
  } finally {
    fs.rmSync(folder, { recursive: true });
  }
}

/**
 * @param {string} program
 * @param {Options} [options]
 * @returns {Promise<Result>}
 */
async function runFile(program, options = {}) {
  const child = spawn(process.execPath, [...runner.args, program, ...(options.args ?? [])], {
    env: runner.environment,
    timeout: WATCHDOG_MS,
    killSignal: "SIGKILL",
  });
  const closed = once(child, "close");

  let stderr = "";
  child.stderr.on("data", (data) => {
    stderr += data;
  });

  const timeline = new Timeline(options);
  child.stdin.write(`${JSON.stringify(runner.files)}\n`);
  child.stdin.write(`record ignored\ndamaged\nstart ${timeline.clocks()} ${options.seed ?? 1n}\n`);

  if (options.closesOutput) {
    child.stdout.destroy();
    const [code, signal] = await closed;
    return { lines: [], turns: 0, hasEnded: true, status: code ?? signal, stderr };
  }

  const lines = [];
  let turns = 0;
  for await (const line of readline.createInterface({ input: child.stdout })) {
    const [word, deadline] = line.split(" ");
    if (word !== "idle") {
      lines.push(`${timeline.nowMs()} ${line}`);
      continue;
    }

    turns += 1;
    const turn = timeline.advance(deadline === undefined ? undefined : BigInt(deadline));
    if (turn === undefined) {
      child.stdin.end();
    } else {
      child.stdin.write(`${turn}\n`);
    }
  }

  const [code, signal] = await closed;
  return { lines, turns, hasEnded: !child.stdin.writableEnded, status: code ?? signal, stderr };
}

/** Merges the events of a test with the deadlines of the program. */
class Timeline {
  #nowNs = START_NS;
  #wallOffsetNs = START_WALL_NS - START_NS;
  #pauseEndNs = START_NS;
  #endNs;
  #events;

  /** @param {Options} options */
  constructor(options) {
    this.#endNs = START_NS + toNs(options.untilMs ?? 60_000);
    this.#events = [...(options.events ?? [])];
  }

  nowMs() {
    return Number(this.#nowNs - START_NS) / 1e6;
  }

  clocks() {
    return `${this.#nowNs} ${this.#nowNs + this.#wallOffsetNs}`;
  }

  /**
   * Returns the line of the next turn, or nothing at the end of the run.
   * @param {bigint | undefined} deadlineNs
   * @returns {string | undefined}
   */
  advance(deadlineNs) {
    const timerNs = deadlineNs === undefined ? this.#endNs + 1n : max(deadlineNs, this.#pauseEndNs);
    const event = this.#events[0];

    if (event === undefined || timerNs < START_NS + toNs(event.atMs)) {
      this.#nowNs = timerNs;
      return timerNs > this.#endNs ? undefined : `timer ${this.clocks()}`;
    }

    this.#events.shift();
    this.#nowNs = START_NS + toNs(event.atMs);
    this.#wallOffsetNs += toNs(event.wallStepMs ?? 0);
    this.#pauseEndNs = this.#nowNs + toNs(event.pauseMs ?? 0);

    if (event.message === undefined) {
      return this.advance(deadlineNs);
    }
    return `message ${this.clocks()} ${event.message}`;
  }
}

/** @param {number} ms */
function toNs(ms) {
  return BigInt(Math.round(ms * 1e6));
}

/**
 * @param {bigint} left
 * @param {bigint} right
 */
function max(left, right) {
  return left > right ? left : right;
}

module.exports = { run, runFile };
