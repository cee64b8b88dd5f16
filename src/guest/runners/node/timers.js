// Timeouts, intervals and immediates on the simulated clock, as globals and in `node:timers`.

"use strict";

const { AsyncResource } = require("node:async_hooks");
const nodeTimers = require("node:timers");
const clock = require("./clock.js");
const { DeadlineQueue } = require("./deadline_queue.js");
const { replace } = require("./patch.js");

/** @typedef {(...args: any[]) => void} Callback */

/** Node.js replaces a longer delay, and one below 1 ms, with 1 ms. */
const MAX_DELAY_MS = 2 ** 31 - 1;
/** Early versions of Node.js 18 have no `Symbol.dispose`. */
const DISPOSE = Symbol.dispose ?? Symbol("dispose");

const setRealImmediate = nodeTimers.setImmediate;
const deadlines = new DeadlineQueue();
/** @type {Set<Timeout>} The pending timeouts that keep the program alive. */
const refTimeouts = new Set();
/** @type {Map<string, Timeout>} The pending timeouts that the program has converted to a number. */
const timeoutsById = new Map();
let nextTimeoutId = 1;

/** @type {Map<Immediate, () => void>} The pending immediates, in their order. */
const immediates = new Map();
/** @type {Set<Immediate>} */
const refImmediates = new Set();

class Timeout {
  #id = nextTimeoutId;
  #run;
  #repeats;
  #hasRef = true;
  #isCleared = false;
  /** @type {ReturnType<typeof deadlines.add> | undefined} */
  #entry;

  /**
   * @param {Callback} callback
   * @param {unknown} delay
   * @param {unknown[]} args
   * @param {boolean} repeats
   */
  constructor(callback, delay, args, repeats) {
    nextTimeoutId += 1;
    this.#run = bindCallback(callback, this, args);
    this.#repeats = repeats;

    // Programs read these two private fields of Node.js to inspect a timeout.
    this._idleTimeout = normalizeDelayMs(delay);
    this._destroyed = false;

    this.refresh();
  }

  refresh() {
    if (!this.#isCleared) {
      this.#cancelEntry();
      this.#schedule(clock.peekNs());
    }
    return this;
  }

  ref() {
    this.#hasRef = true;
    if (this.#entry !== undefined) {
      refTimeouts.add(this);
    }
    return this;
  }

  unref() {
    this.#hasRef = false;
    refTimeouts.delete(this);
    return this;
  }

  hasRef() {
    return this.#hasRef;
  }

  close() {
    this.#isCleared = true;
    this.#cancelEntry();
    this.#destroy();
    return this;
  }

  [DISPOSE]() {
    this.close();
  }

  [Symbol.toPrimitive]() {
    if (!this._destroyed) {
      timeoutsById.set(String(this.#id), this);
    }
    return this.#id;
  }

  #fire() {
    this.#cancelEntry();
    const startNs = clock.peekNs();

    try {
      this.#run();
    } finally {
      this.#finishRun(startNs);
    }
  }

  /**
   * The next period of an interval counts from the start of its callback.
   * @param {bigint} startNs
   */
  #finishRun(startNs) {
    const isRefreshed = this.#entry !== undefined;
    if (isRefreshed || this.#isCleared) {
      return;
    }

    if (this.#repeats) {
      this.#schedule(startNs);
    } else {
      this.#destroy();
    }
  }

  /** @param {bigint} fromNs */
  #schedule(fromNs) {
    const delayNs = BigInt(Math.trunc(this._idleTimeout)) * clock.NS_PER_MS;
    this.#entry = deadlines.add(fromNs + delayNs, () => this.#fire());
    this._destroyed = false;

    if (this.#hasRef) {
      refTimeouts.add(this);
    }
  }

  #cancelEntry() {
    if (this.#entry !== undefined) {
      deadlines.cancel(this.#entry);
      this.#entry = undefined;
    }
    refTimeouts.delete(this);
  }

  #destroy() {
    this._destroyed = true;
    timeoutsById.delete(String(this.#id));
  }
}

class Immediate {
  /**
   * @param {Callback} callback
   * @param {unknown[]} args
   */
  constructor(callback, args) {
    immediates.set(this, bindCallback(callback, this, args));
    refImmediates.add(this);
  }

  ref() {
    if (immediates.has(this)) {
      refImmediates.add(this);
    }
    return this;
  }

  unref() {
    refImmediates.delete(this);
    return this;
  }

  hasRef() {
    return refImmediates.has(this);
  }

  [DISPOSE]() {
    clearImmediate(this);
  }
}

/**
 * Keeps the current context of `AsyncLocalStorage` for the callback.
 * @param {Callback} callback
 * @param {Timeout | Immediate} timer
 * @param {unknown[]} args
 */
function bindCallback(callback, timer, args) {
  if (typeof callback !== "function") {
    // Throws the usual error.
    setRealImmediate(callback);
  }

  const resource = new AsyncResource(timer.constructor.name);
  return () => resource.runInAsyncScope(callback, timer, ...args);
}

/** @param {unknown} delay */
function normalizeDelayMs(delay) {
  const delayMs = Number(delay);
  if (delayMs > MAX_DELAY_MS) {
    const warning = `${delayMs} ms exceeds the longest delay of a timer, which now waits 1 ms.`;
    process.emitWarning(warning, "TimeoutOverflowWarning");
  }

  return delayMs >= 1 && delayMs <= MAX_DELAY_MS ? delayMs : 1;
}

/**
 * @param {Callback} callback
 * @param {unknown} [delay]
 * @param {unknown[]} args
 */
function setTimeout(callback, delay, ...args) {
  return new Timeout(callback, delay, args, false);
}

/**
 * @param {Callback} callback
 * @param {unknown} [delay]
 * @param {unknown[]} args
 */
function setInterval(callback, delay, ...args) {
  return new Timeout(callback, delay, args, true);
}

/**
 * @param {Callback} callback
 * @param {unknown[]} args
 */
function setImmediate(callback, ...args) {
  return new Immediate(callback, args);
}

/** @param {unknown} timeout A timeout, an interval, or the id of one. */
function clearTimeout(timeout) {
  if (timeout instanceof Timeout) {
    timeout.close();
  } else if (typeof timeout === "number" || typeof timeout === "string") {
    timeoutsById.get(String(timeout))?.close();
  }
}

/** @param {Immediate} immediate */
function clearImmediate(immediate) {
  immediates.delete(immediate);
  refImmediates.delete(immediate);
}

function install() {
  const functions = {
    setTimeout,
    setInterval,
    setImmediate,
    clearTimeout,
    clearInterval: clearTimeout,
    clearImmediate,
  };

  replace(globalThis, functions);
  replace(nodeTimers, functions);
}

function hasRefTimeouts() {
  return refTimeouts.size > 0;
}

function hasRefImmediates() {
  return refImmediates.size > 0;
}

function findNextDeadlineNs() {
  return deadlines.peek()?.deadlineNs;
}

/** Yields the callback of each timeout that is due now. The caller runs it before the next one. */
function* listDueTimeouts() {
  const nowNs = clock.peekNs();

  let entry = deadlines.peek();
  while (entry?.callback !== undefined && entry.deadlineNs <= nowNs) {
    yield entry.callback;
    entry = deadlines.peek();
  }
}

/** Yields the callback of each pending immediate. New ones wait for the next round. */
function* listImmediates() {
  for (const [immediate, callback] of [...immediates]) {
    if (immediates.has(immediate)) {
      clearImmediate(immediate);
      yield callback;
    }
  }
}

module.exports = {
  install,
  setTimeout,
  setInterval,
  setImmediate,
  clearImmediate,
  hasRefTimeouts,
  hasRefImmediates,
  findNextDeadlineNs,
  listDueTimeouts,
  listImmediates,
};
