// The ways in which a program ends. Each of them passes on the buffered lines first.

"use strict";

const { inspect } = require("node:util");
const lockstep = require("./lockstep.js");
const { intercept, replace } = require("./patch.js");
const stackTraces = require("./stack_traces.js");
const stdout = require("./stdout.js");
const timers = require("./timers.js");
const unsupported = require("./unsupported.js");

/** The exit codes of Node.js. */
const UNCAUGHT_ERROR = 1;
const ERROR_IN_ERROR_HANDLER = 7;

const SIGKILL = 9;

const realPid = process.pid;

function install() {
  // Listeners would be visible to the program, and would run before its own ones.
  intercept(process, "emit", (proceed, [event, error]) => {
    if (event === "uncaughtException") {
      return handleUncaught(proceed, error);
    }

    try {
      return proceed();
    } finally {
      if (event === "exit") {
        stdout.flush();
      }
    }
  });

  for (const name of ["reallyExit", "abort"]) {
    intercept(process, name, (proceed) => {
      stdout.flush();
      return proceed();
    });
  }

  const killForReal = process.kill;
  replace(process, { kill: kill.bind(undefined, killForReal) });
}

/**
 * @param {() => boolean} callListeners Returns whether the program has any.
 * @param {unknown} error
 */
function handleUncaught(callListeners, error) {
  try {
    if (callListeners()) {
      return true;
    }
  } catch (errorOfListener) {
    exitWithError(errorOfListener, ERROR_IN_ERROR_HANDLER);
  }

  // Only Node.js knows the place of a syntax error in an ES module, and prints it to stderr.
  const isInSource = error instanceof SyntaxError && !/^ +at (?!.*node:)/m.test(error.stack ?? "");
  if (!isInSource) {
    exitWithError(error, UNCAUGHT_ERROR);
  }
  return false;
}

/**
 * @param {unknown} error
 * @param {number} code
 */
function exitWithError(error, code) {
  stdout.logs.finishLine();
  stdout.logs.write(`Uncaught ${stackTraces.removeFolder(inspect(error))}\n`);

  if (unsupported.isRefusal(error)) {
    lockstep.writeLine(`refused has failed, because ${error.message}`);
  }
  process.exit(code);
}

/**
 * The pid of the program is made up, so it must never reach the operating system.
 * @param {typeof process.kill} killForReal
 * @param {number} pid
 * @param {string | number} signal
 */
function kill(killForReal, pid, signal = "SIGTERM") {
  if (Number(pid) !== process.pid) {
    throw unsupported.createError("a signal to another process", "send a message instead");
  }

  if (signal === 0) {
    return true;
  }

  if (typeof signal === "string" && process.listenerCount(signal) > 0) {
    timers.setImmediate(() => Reflect.apply(process.emit, process, [signal, signal]));
    return true;
  }

  if (signal === "SIGKILL" || signal === SIGKILL) {
    lockstep.writeLine("kills");
  }

  stdout.flush();
  return killForReal(realPid, signal);
}

module.exports = { install };
