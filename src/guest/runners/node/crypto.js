// Seeded random numbers in `node:crypto` and the Web Crypto API. The real function runs first, to
// check the arguments, and the runner then replaces its result.

"use strict";

const clock = require("./clock.js");
const { intercept, replace } = require("./patch.js");
const random = require("./random.js");
const timers = require("./timers.js");
const unsupported = require("./unsupported.js");

const KEY_GENERATORS = ["generateKey", "generateKeyPair", "generatePrime"];
const KEY_ADVICE = "OpenSSL ignores the seed; use a fixed key, or bytes of `randomBytes`";

function patch() {
  const crypto = require("node:crypto");
  const webCrypto = Object.getPrototypeOf(crypto.webcrypto);

  interceptWithCallback(crypto, "randomBytes", (proceed, args) => overwrite(proceed(args)));
  interceptWithCallback(crypto, "randomInt", randomInt);
  intercept(crypto, "randomFillSync", randomFillSync);
  interceptWithCallback(crypto, "randomFill", (_, [buffer, offset, size]) => {
    return crypto.randomFillSync(buffer, offset, size);
  });
  replace(crypto, { pseudoRandomBytes: crypto.randomBytes });

  // `crypto.getRandomValues` calls this method.
  intercept(webCrypto, "getRandomValues", (proceed) => overwrite(proceed()));

  intercept(crypto, "randomUUID", createRandomUuid);
  intercept(webCrypto, "randomUUID", createRandomUuid);
  intercept(crypto, "randomUUIDv7", createTimeOrderedUuid);

  for (const name of KEY_GENERATORS) {
    unsupported.refuse(crypto, [name, `${name}Sync`], "generating keys", KEY_ADVICE);
  }
  unsupported.refuse(crypto.webcrypto.subtle, ["generateKey"], "generating keys", KEY_ADVICE);
}

/**
 * Intercepts a function that returns its result, or passes it to an optional callback.
 * @param {object} target
 * @param {string} name
 * @param {(proceed: (args: any[]) => any, args: any[]) => unknown} handler Gets no callback.
 */
function interceptWithCallback(target, name, handler) {
  intercept(target, name, (proceed, args) => {
    const callback = args.at(-1);
    if (typeof callback !== "function") {
      return handler(proceed, args);
    }

    timers.setImmediate(callback, null, handler(proceed, args.slice(0, -1)));
    return undefined;
  });
}

/**
 * @param {(args: any[]) => number} proceed
 * @param {any[]} args `[min], max`
 */
function randomInt(proceed, args) {
  proceed(args);

  const min = args[1] === undefined ? 0 : args[0];
  const max = args[1] ?? args[0];
  return min + random.drawBelow(max - min);
}

/**
 * @param {() => unknown} proceed
 * @param {any[]} args The offset and the size count elements, not bytes.
 */
function randomFillSync(proceed, [buffer, offset = 0, size = Infinity]) {
  proceed();

  const elementSize = buffer.BYTES_PER_ELEMENT ?? 1;
  random.fill(viewBytes(buffer).subarray(offset * elementSize, (offset + size) * elementSize));
  return buffer;
}

/** RFC 9562, section 5.4. */
function createRandomUuid() {
  return formatUuid(overwrite(Buffer.alloc(16)), 4);
}

/** RFC 9562, section 5.7. */
function createTimeOrderedUuid() {
  const bytes = overwrite(Buffer.alloc(16));
  bytes.writeUIntBE(Number(clock.readWallNs() / clock.NS_PER_MS), 0, 6);

  return formatUuid(bytes, 7);
}

/**
 * @param {Buffer} bytes
 * @param {number} version
 */
function formatUuid(bytes, version) {
  const variant = 0b10;
  bytes[6] = (version << 4) | (bytes[6] & 0x0f);
  bytes[8] = (variant << 6) | (bytes[8] & 0x3f);

  return bytes.toString("hex").replace(/(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-");
}

/**
 * @template {ArrayBufferView} View
 * @param {View} view
 */
function overwrite(view) {
  random.fill(viewBytes(view));
  return view;
}

/** @param {ArrayBufferView | ArrayBuffer} buffer */
function viewBytes(buffer) {
  if (ArrayBuffer.isView(buffer)) {
    return new Uint8Array(buffer.buffer, buffer.byteOffset, buffer.byteLength);
  }

  return new Uint8Array(buffer);
}

module.exports = { patch };
