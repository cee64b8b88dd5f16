// The functions of `node:fs` on stdin, stdout and stderr, by number or by a path such as
// `/dev/stdin`. The real descriptors belong to the lock-step protocol. Other files stay real.

"use strict";

const fs = require("node:fs");
const { promisify } = require("node:util");
const { intercept } = require("./patch.js");
const stdin = require("./stdin.js");
const stdout = require("./stdout.js");
const timers = require("./timers.js");
const unsupported = require("./unsupported.js");

const STDIN = [0];
const OUTPUTS = [1, 2];
const ALL = [0, 1, 2];
const DEFAULT_READ_SIZE = 16 * 1024;

/** @type {Map<unknown, number>} */
const DESCRIPTORS = new Map();
for (const [fd, name] of ["stdin", "stdout", "stderr"].entries()) {
  for (const file of [fd, `/dev/${name}`, `/dev/fd/${fd}`, `/proc/self/fd/${fd}`]) {
    DESCRIPTORS.set(file, fd);
  }
}

function install() {
  redirectAllForms("open", ALL, (fd) => fd);
  redirectAllForms("close", ALL, () => {});
  redirectAllForms("readFile", STDIN, refuseReadingToEnd);
  redirectAllForms("writeFile", OUTPUTS, writeFile);
  redirectAllForms("appendFile", OUTPUTS, writeFile);
  redirectAllForms("write", OUTPUTS, write);
  redirectAllForms("writev", OUTPUTS, (fd, buffers) => write(fd, Buffer.concat(buffers)));

  redirect(fs, "readSync", STDIN, (_, buffer, ...range) => stdin.readSync(select(buffer, range)));
  redirect(fs, "read", STDIN, read);
}

function patchPromises() {
  const promises = require("node:fs/promises");

  redirect(promises, "open", ALL, async (fd) => createFileHandle(fd));
  redirect(promises, "readFile", STDIN, async () => refuseReadingToEnd());
  redirect(promises, "writeFile", OUTPUTS, promisify(fs.writeFile));
  redirect(promises, "appendFile", OUTPUTS, promisify(fs.appendFile));
}

/**
 * Calls `replacement` instead of a function if the first argument names one of `descriptors`.
 * @param {object} target
 * @param {string} name
 * @param {number[]} descriptors
 * @param {(fd: number, ...args: any[]) => unknown} replacement
 */
function redirect(target, name, descriptors, replacement) {
  intercept(target, name, (proceed, [file, ...args]) => {
    const fd = DESCRIPTORS.get(file);
    return fd !== undefined && descriptors.includes(fd) ? replacement(fd, ...args) : proceed();
  });
}

/**
 * Redirects the synchronous form of a function, and the form with a callback.
 * @param {string} name
 * @param {number[]} descriptors
 * @param {(fd: number, ...args: any[]) => unknown} replacement
 */
function redirectAllForms(name, descriptors, replacement) {
  redirect(fs, `${name}Sync`, descriptors, replacement);

  redirect(fs, name, descriptors, (fd, ...args) => {
    const callback = typeof args.at(-1) === "function" ? args.pop() : () => {};
    const result = replacement(fd, ...args);

    // The callback of a write also gets the data.
    const data = name === "write" || name === "writev" ? [args[0]] : [];
    timers.setImmediate(callback, null, result, ...data);
  });
}

/**
 * @param {number} _fd
 * @param {any[]} args `[buffer], [range], callback`, where the range can contain the buffer.
 */
function read(_fd, ...args) {
  const callback = args.pop();
  const given = ArrayBuffer.isView(args[0]) ? args.shift() : args[0]?.buffer;
  const buffer = given ?? Buffer.alloc(DEFAULT_READ_SIZE);

  stdin.read(select(buffer, args), (size) => callback(null, size, buffer));
}

/**
 * Returns the number of bytes written.
 * @param {number} fd
 * @param {string | NodeJS.ArrayBufferView} data
 * @param {any[]} args `position, encoding` for a string, and a range for a buffer.
 */
function write(fd, data, ...args) {
  const bytes = typeof data === "string" ? Buffer.from(data, args[1]) : select(data, args);
  const output = fd === 1 ? stdout.messages : stdout.logs;
  output.write(bytes);

  return bytes.length;
}

/**
 * @param {number} fd
 * @param {string | NodeJS.ArrayBufferView} data
 * @param {any} options An encoding, or an object with one.
 */
function writeFile(fd, data, options) {
  const encoding = typeof options === "string" ? options : options?.encoding;
  write(fd, typeof data === "string" ? Buffer.from(data, encoding) : data);
}

function refuseReadingToEnd() {
  throw unsupported.createError("reading stdin to its end", "stdin never ends; read it by lines");
}

/**
 * The bytes of `buffer` that a call of `node:fs` refers to.
 * @param {NodeJS.ArrayBufferView} buffer
 * @param {any[]} range `offset, length`, or an object with these keys. Both are optional.
 */
function select(buffer, range) {
  const isObject = typeof range[0] === "object" && range[0] !== null;
  const offset = (isObject ? range[0].offset : range[0]) ?? 0;
  const length = (isObject ? range[0].length : range[1]) ?? buffer.byteLength - offset;

  const bytes = new Uint8Array(buffer.buffer, buffer.byteOffset, buffer.byteLength);
  return bytes.subarray(offset, offset + length);
}

/**
 * The methods of a `FileHandle` that make sense for a pipe.
 * @param {number} fd
 */
function createFileHandle(fd) {
  /** @param {Function} method */
  const bind = (method) => promisify(method).bind(undefined, fd);

  /** @param {object} [options] */
  const createReadStream = (options) => fs.createReadStream("", { ...options, fd });

  /** @param {object} [options] */
  const createWriteStream = (options) => fs.createWriteStream("", { ...options, fd });

  /** @param {object} [options] */
  const readLines = (options) => {
    const input = createReadStream(options);
    return require("node:readline").createInterface({ input, crlfDelay: Infinity });
  };

  return {
    fd,
    createReadStream,
    createWriteStream,
    readLines,
    read: bind(fs.read),
    readFile: bind(fs.readFile),
    write: bind(fs.write),
    writev: bind(fs.writev),
    writeFile: bind(fs.writeFile),
    appendFile: bind(fs.appendFile),
    close: bind(fs.close),
  };
}

module.exports = { install, patchPromises };
