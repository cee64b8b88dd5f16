// Replaces the sources of nondeterminism, and runs the program as `node PROGRAM` does.

"use strict";

const Module = require("node:module");
const builtins = require("./builtins.js");
const clock = require("./clock.js");
const descriptors = require("./descriptors.js");
const eventLoop = require("./event_loop.js");
const exit = require("./exit.js");
const host = require("./host.js");
const lockstep = require("./lockstep.js");
const random = require("./random.js");
const stackTraces = require("./stack_traces.js");
const stdin = require("./stdin.js");
const stdout = require("./stdout.js");
const time = require("./time.js");
const timerPromises = require("./timer_promises.js");
const timers = require("./timers.js");
const unsupported = require("./unsupported.js");

/** @param {Buffer} unread The bytes of stdin that the boot script has read beyond its line. */
function start(unread) {
  const firstTurn = lockstep.open(unread);
  clock.start(firstTurn);
  random.seed(BigInt(firstTurn.argument));

  removeTracesOfEval();
  stackTraces.install(process.argv[1]);
  stdin.install();
  stdout.install();
  descriptors.install();
  timers.install();
  timerPromises.install();
  time.install();
  random.install();
  host.install();
  unsupported.install();
  exit.install();
  builtins.install();

  eventLoop.start(loadProgram);
}

/** `node -e` defines a global for each built-in module, which a program in a file does not have. */
function removeTracesOfEval() {
  const names = new Set(Module.builtinModules);
  names.delete("console");
  names.delete("process");

  // From Node.js 19 on, this global is the Web Crypto API.
  if (parseInt(process.versions.node) >= 19) {
    names.delete("crypto");
  }

  for (const name of [...names, "require", "exports", "__filename", "__dirname"]) {
    Reflect.deleteProperty(globalThis, name);
  }

  process.execArgv = [];
}

function loadProgram() {
  // Node.js restores this global after the boot script, so it cannot be removed earlier.
  Reflect.deleteProperty(globalThis, "module");

  Module.runMain();

  const isEsModule = process.mainModule === undefined;
  if (isEsModule) {
    builtins.patchAll();
  }
}

module.exports = { start };
