// Stack traces that are equal in every checkout: their paths are relative to the folder of the
// program, and they omit the frames of the runner.

"use strict";

const fs = require("node:fs");
const path = require("node:path");
const url = require("node:url");

/** The names that the boot script gives to the files of the runner, and its own name. */
const RUNNER_FILE = /^atropos:|^\[eval\]/;

let folder = "";

/** @param {string} program */
function install(program) {
  // Node.js names a module by its real path.
  folder = path.dirname(fs.existsSync(program) ? fs.realpathSync(program) : program);

  // Where Node.js exposes its own formatter, that one adds error codes and applies source maps.
  const format = Error.prepareStackTrace ?? formatTrace;

  Error.prepareStackTrace = (error, frames) => {
    const visibleFrames = frames.filter((frame) => !RUNNER_FILE.test(frame.getFileName() ?? ""));

    let trace = format(error, visibleFrames);
    for (const frame of visibleFrames) {
      trace = shortenPath(trace, frame.getFileName() ?? "");
    }
    return trace;
  };
}

/**
 * @param {Error} error
 * @param {NodeJS.CallSite[]} frames
 */
function formatTrace(error, frames) {
  return [Error.prototype.toString.call(error), ...frames].join("\n    at ");
}

/**
 * @param {string} trace
 * @param {string} name The path or URL of a module, or a name such as `node:fs`.
 */
function shortenPath(trace, name) {
  const file = name.startsWith("file:") ? url.fileURLToPath(name) : name;
  return path.isAbsolute(file) ? trace.replace(name, () => path.relative(folder, file)) : trace;
}

/**
 * Removes the folder of the program from a text, such as the message of an error.
 * @param {string} text
 */
function removeFolder(text) {
  const isRoot = folder === path.dirname(folder);
  if (isRoot) {
    return text;
  }

  return text.replaceAll(`${url.pathToFileURL(folder)}/`, "").replaceAll(folder + path.sep, "");
}

module.exports = { install, removeFolder };
