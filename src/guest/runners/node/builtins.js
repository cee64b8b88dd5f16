// Patches the built-in modules that are slow to load, but only if the program can reach them.
//
// `require` has a hook for that. `import` has none without a second thread, so all modules are
// patched as soon as the program can import one.

"use strict";

const Module = require("node:module");
const crypto = require("./crypto.js");
const descriptors = require("./descriptors.js");
const host = require("./host.js");
const { intercept, replaceLazily } = require("./patch.js");
const time = require("./time.js");
const unsupported = require("./unsupported.js");

/** The patches that are not applied yet, each with the modules that need it. */
const pendingPatches = new Map([
  [crypto.patch, ["crypto"]],
  [descriptors.patchPromises, ["fs/promises"]],
  [host.patchOs, ["os"]],
  [time.patchPerformance, ["perf_hooks"]],
  [unsupported.patchChildProcesses, ["child_process", "cluster"]],
  [unsupported.patchFilePromises, ["fs/promises"]],
  [unsupported.patchWorkers, ["worker_threads"]],
  [
    unsupported.patchNetwork,
    ["dgram", "dns", "dns/promises", "http", "http2", "https", "net", "tls"],
  ],
]);

function install() {
  /** @type {Parameters<typeof intercept>[2]} */
  const patchAndLoad = (proceed, [request]) => {
    patchModule(String(request).replace(/^node:/, ""));
    return proceed();
  };
  intercept(Module, "_load", patchAndLoad);
  intercept(process, "getBuiltinModule", patchAndLoad);

  intercept(Module.prototype, "_compile", (proceed, [source]) => {
    if (pendingPatches.size > 0 && /\bimport\b|\bexport\b.*\bfrom\b/.test(source)) {
      patchAll();
    }
    return proceed();
  });

  replaceLazily(globalThis, "crypto", () => require("node:crypto").webcrypto);
  replaceLazily(globalThis, "performance", () => require("node:perf_hooks").performance);
  replaceLazily(require("node:fs"), "promises", () => require("node:fs/promises"));
}

/** @param {string} name */
function patchModule(name) {
  for (const [patch, modules] of pendingPatches) {
    if (modules.includes(name)) {
      apply(patch);
    }
  }
}

function patchAll() {
  for (const patch of pendingPatches.keys()) {
    apply(patch);
  }

  Module.syncBuiltinESMExports();
}

/** @param {() => void} patch */
function apply(patch) {
  // The patch loads its module, which must not start the patch again.
  pendingPatches.delete(patch);
  patch();
}

module.exports = { install, patchAll };
