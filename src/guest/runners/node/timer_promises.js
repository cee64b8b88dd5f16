// The timers that are built on callbacks: `node:timers/promises` and `AbortSignal.timeout`.

"use strict";

const nodeTimerPromises = require("node:timers/promises");
const { promisify } = require("node:util");
const { replace } = require("./patch.js");
const timers = require("./timers.js");

/** @typedef {{ signal?: AbortSignal, ref?: boolean }} Options */

function install() {
  replace(nodeTimerPromises, { setTimeout, setInterval, setImmediate });
  replace(nodeTimerPromises.scheduler, { wait, yield: () => setImmediate() });
  replace(AbortSignal, { timeout: abortAfter });

  Object.defineProperty(timers.setTimeout, promisify.custom, { value: setTimeout });
  Object.defineProperty(timers.setImmediate, promisify.custom, { value: setImmediate });
}

/**
 * @param {number} [delayMs]
 * @param {unknown} [value]
 * @param {Options} [options]
 */
function setTimeout(delayMs, value, options = {}) {
  return waitFor(value, options, (done) => {
    const timeout = timers.setTimeout(done, delayMs);
    if (options.ref === false) {
      timeout.unref();
    }
    return () => timeout.close();
  });
}

/**
 * @param {unknown} [value]
 * @param {Options} [options]
 */
function setImmediate(value, options = {}) {
  return waitFor(value, options, (done) => {
    const immediate = timers.setImmediate(done);
    if (options.ref === false) {
      immediate.unref();
    }
    return () => timers.clearImmediate(immediate);
  });
}

/**
 * Yields once for each period, also for those that ended while the consumer was busy.
 * @param {number} [delayMs]
 * @param {unknown} [value]
 * @param {Options} [options]
 */
async function* setInterval(delayMs, value, options = {}) {
  let periodsToYield = 0;
  let wake = () => {};

  const interval = timers.setInterval(() => {
    periodsToYield += 1;
    wake();
  }, delayMs);
  if (options.ref === false) {
    interval.unref();
  }

  const stop = () => interval.close();
  options.signal?.addEventListener("abort", stop);

  try {
    for (;;) {
      if (periodsToYield === 0) {
        await waitFor(undefined, options, (done) => {
          wake = done;
          return stop;
        });
      }

      periodsToYield -= 1;
      yield value;
    }
  } finally {
    stop();
    options.signal?.removeEventListener("abort", stop);
  }
}

/**
 * @param {number} delayMs
 * @param {Options} [options]
 */
function wait(delayMs, options) {
  return setTimeout(delayMs, undefined, options);
}

/** @param {number} delayMs */
function abortAfter(delayMs) {
  const controller = new AbortController();

  const timeout = timers.setTimeout(() => {
    controller.abort(new DOMException("The operation was aborted due to timeout", "TimeoutError"));
  }, delayMs);
  timeout.unref();

  return controller.signal;
}

/**
 * Resolves with `value` when the timer fires, or rejects when the signal aborts it.
 * @param {unknown} value
 * @param {Options} options
 * @param {(done: () => void) => () => void} startTimer Returns a function that stops the timer.
 */
function waitFor(value, { signal }, startTimer) {
  return new Promise((resolve, reject) => {
    if (signal?.aborted) {
      reject(new AbortError(signal.reason));
      return;
    }

    const stopTimer = startTimer(() => {
      signal?.removeEventListener("abort", abort);
      resolve(value);
    });

    function abort() {
      stopTimer();
      reject(new AbortError(signal?.reason));
    }
    signal?.addEventListener("abort", abort, { once: true });
  });
}

/** Node.js does not export its own class. */
class AbortError extends Error {
  code = "ABORT_ERR";
  name = "AbortError";

  /** @param {unknown} cause */
  constructor(cause) {
    super("The operation was aborted", { cause });
  }
}

module.exports = { install };
