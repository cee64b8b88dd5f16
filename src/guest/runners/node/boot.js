// The argument of `node -e`. Reads the other files of the runner from the first line of stdin, and
// starts `main.js`.

"use strict";

// Without the block, these names would be global, and visible to the program.
{
  const fs = require("node:fs");
  const vm = require("node:vm");
  const requireBuiltin = require;

  let input = Buffer.alloc(0);
  while (!input.includes("\n")) {
    const chunk = Buffer.allocUnsafe(64 * 1024);
    const size = fs.readSync(0, chunk);
    if (size === 0) {
      process.exit(0);
    }
    input = Buffer.concat([input, chunk.subarray(0, size)]);
  }

  const lineEnd = input.indexOf("\n");
  /** @type {Record<string, string>} */
  const sources = JSON.parse(input.toString("utf8", 0, lineEnd));
  /** @type {Map<string, { exports: any }>} */
  const modules = new Map();

  /** @param {string} request A built-in module, or a file of the runner as in `./clock.js`. */
  const load = (request) => {
    if (!request.startsWith("./")) {
      return requireBuiltin(request);
    }

    const name = request.slice("./".length);
    let loaded = modules.get(name);
    if (loaded === undefined) {
      loaded = { exports: {} };
      modules.set(name, loaded);

      const options = { filename: `atropos:${name}` };
      const evaluate = vm.compileFunction(sources[name], ["require", "module"], options);
      evaluate(load, loaded);
    }

    return loaded.exports;
  };

  load("./main.js").start(input.subarray(lineEnd + 1));
}
