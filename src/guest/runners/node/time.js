// The interfaces that read a clock or block on one: `Date`, `process`, `performance`, `Atomics`.

"use strict";

const util = require("node:util");
const clock = require("./clock.js");
const { intercept, replace } = require("./patch.js");

const NS_PER_SECOND = 1_000_000_000n;

/** The value of `performance.timeOrigin`, which later faults of the wall clock do not change. */
let timeOriginMs = 0;

function install() {
  timeOriginMs = toMs(clock.peekWallAtStartNs());

  patchDate();
  patchDateFormats();

  replace(hrtime, { bigint: clock.readMonotonicNs });
  replace(process, { hrtime, uptime: () => readUptimeMs() / 1000 });

  intercept(Atomics, "wait", waitOnSharedMemory);
  intercept(util, "log", (_, args) => logWithTime(args));
}

/** A proxy keeps the prototype, so subclasses, `instanceof` and cloned dates work as usual. */
function patchDate() {
  const SimulatedDate = new Proxy(Date, {
    apply(RealDate) {
      return new RealDate(readWallMs()).toString();
    },
    construct(RealDate, args, subclass) {
      return Reflect.construct(RealDate, args.length === 0 ? [readWallMs()] : args, subclass);
    },
  });

  replace(Date, { now: readWallMs });
  replace(Date.prototype, { constructor: SimulatedDate });
  replace(globalThis, { Date: SimulatedDate });
}

/** Without an argument, these methods format the current time. */
function patchDateFormats() {
  const prototype = Intl.DateTimeFormat.prototype;
  const getRealFormat = Object.getOwnPropertyDescriptor(prototype, "format")?.get;

  Object.defineProperty(prototype, "format", {
    get() {
      const format = getRealFormat?.call(this);
      return (date = readWallMs()) => format(date);
    },
  });
  intercept(prototype, "formatToParts", (proceed, [date = readWallMs()]) => proceed([date]));
}

function patchPerformance() {
  const { performance } = require("node:perf_hooks");
  replace(performance, { now: readUptimeMs, timeOrigin: timeOriginMs });

  intercept(performance, "mark", (proceed, [name, options]) => {
    return proceed([name, { ...options, startTime: options?.startTime ?? readUptimeMs() }]);
  });

  // A measure without an end lasts until now.
  intercept(performance, "measure", (proceed, [name, start, end]) => {
    const options = typeof start === "object" ? { ...start } : { start, end };
    const hasPeriod = options.start !== undefined && options.duration !== undefined;
    if (!hasPeriod) {
      options.end ??= end ?? readUptimeMs();
    }

    return proceed([name, options]);
  });
}

/** @param {[number, number]} [since] Seconds and nanoseconds of an earlier call. */
function hrtime(since = [0, 0]) {
  const sinceNs = BigInt(since[0]) * NS_PER_SECOND + BigInt(since[1]);
  const elapsedNs = clock.readMonotonicNs() - sinceNs;

  return [Number(elapsedNs / NS_PER_SECOND), Number(elapsedNs % NS_PER_SECOND)];
}

/**
 * No other thread can notify the program, so a wait is a sleep.
 * @param {(args: unknown[]) => string} proceed
 * @param {any[]} args
 */
function waitOnSharedMemory(proceed, [array, index, value, timeout]) {
  const result = proceed([array, index, value, 0]);
  if (result === "not-equal") {
    return result;
  }

  const timeoutMs = Number(timeout);
  if (timeoutMs <= 0) {
    // The reading turns a loop of such calls into a wait.
    clock.readMonotonicNs();
  } else if (Number.isFinite(timeoutMs)) {
    clock.blockUntil(clock.peekNs() + BigInt(Math.ceil(timeoutMs * Number(clock.NS_PER_MS))));
  } else {
    clock.blockUntil(undefined);
  }

  return result;
}

/**
 * The `util.log` of Node.js 22 and earlier, which prints a prefix such as `1 Jan 00:00:00 - `.
 * @param {unknown[]} args
 */
function logWithTime(args) {
  const [, day, month, , time] = new Date().toUTCString().split(" ");
  console.log("%d %s %s - %s", Number(day), month, time, util.format(...args));
}

function readWallMs() {
  return Number(clock.readWallNs() / clock.NS_PER_MS);
}

function readUptimeMs() {
  return toMs(clock.readUptimeNs());
}

/** @param {bigint} ns */
function toMs(ns) {
  // Microseconds since 1970 fit a number exactly. Nanoseconds do not.
  return Number(ns / 1000n) / 1000;
}

module.exports = { install, patchPerformance };
