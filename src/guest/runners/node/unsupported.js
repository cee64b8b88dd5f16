// Clear errors for the features that the runner cannot simulate. Without them, a program would
// hang, or differ between two runs of one seed.

"use strict";

const { replace } = require("./patch.js");

const CODE = "ERR_ATROPOS_UNSUPPORTED";
const NETWORK_ADVICE = "nodes communicate through messages on stdin and stdout";
const THREAD_ADVICE = "it would run in real time; do the work in the main thread";

function install() {
  refuseGlobals(["fetch", "WebSocket", "EventSource"], "a real network", NETWORK_ADVICE);
  refuseGlobals(["MessageChannel", "BroadcastChannel"], "a message port", THREAD_ADVICE);
  refuse(Atomics, ["waitAsync"], "`Atomics.waitAsync`", "use `setTimeout` or a promise");
  refuse(require("node:fs"), ["watch", "watchFile"], "watching files", NETWORK_ADVICE);
}

function patchFilePromises() {
  refuse(require("node:fs/promises"), ["watch"], "watching files", NETWORK_ADVICE);
}

/** HTTP and TLS use these sockets too. */
function patchNetwork() {
  const dgram = require("node:dgram");
  const dns = require("node:dns");
  const net = require("node:net");

  // A socket on an open descriptor needs no `connect`.
  refuse(net.Socket.prototype, ["connect", "_read", "_write"], "a real socket", NETWORK_ADVICE);
  refuse(net.Server.prototype, ["listen"], "a real socket", NETWORK_ADVICE);
  refuse(dgram.Socket.prototype, ["bind", "connect", "send"], "a real socket", NETWORK_ADVICE);

  const resolvers = [dns.Resolver.prototype, dns.promises.Resolver.prototype];
  for (const target of [dns, dns.promises, ...resolvers]) {
    const queries = Object.keys(target).filter((name) => /^(lookup|resolve|reverse)/.test(name));
    refuse(target, queries, "a DNS query", NETWORK_ADVICE);
  }
}

function patchChildProcesses() {
  const childProcess = require("node:child_process");
  const synchronous = ["spawnSync", "execSync", "execFileSync"];

  // All asynchronous functions call this method.
  refuse(childProcess.ChildProcess.prototype, ["spawn"], "a child process", THREAD_ADVICE);
  refuse(childProcess, synchronous, "a child process", THREAD_ADVICE);
}

function patchWorkers() {
  const workerThreads = require("node:worker_threads");

  refuse(workerThreads, ["Worker"], "a worker thread", THREAD_ADVICE);
  refuse(workerThreads, ["MessageChannel", "BroadcastChannel"], "a message port", THREAD_ADVICE);
}

/**
 * @param {string[]} names
 * @param {string} feature
 * @param {string} advice
 */
function refuseGlobals(names, feature, advice) {
  // Redefining a lazy global would load its module first, which takes longer than all of start-up.
  for (const name of names) {
    if (name in globalThis) {
      Reflect.deleteProperty(globalThis, name);
      replace(globalThis, { [name]: undefined });
    }
  }

  refuse(globalThis, names, feature, advice);
}

/**
 * Makes functions and constructors throw, as far as this version of Node.js has them.
 * @param {object} target
 * @param {string[]} names
 * @param {string} feature
 * @param {string} advice
 */
function refuse(target, names, feature, advice) {
  function refused() {
    throw createError(feature, advice);
  }

  for (const name of names) {
    if (name in target) {
      replace(target, { [name]: refused });
    }
  }
}

/**
 * @param {string} feature
 * @param {string} advice
 */
function createError(feature, advice) {
  const error = new Error(`atropos cannot simulate ${feature}: ${advice}`);
  return Object.assign(error, { code: CODE });
}

/**
 * @param {unknown} error
 * @returns {error is Error}
 */
function isRefusal(error) {
  return error instanceof Error && Reflect.get(error, "code") === CODE;
}

module.exports = {
  install,
  patchFilePromises,
  patchNetwork,
  patchChildProcesses,
  patchWorkers,
  refuse,
  createError,
  isRefusal,
};
