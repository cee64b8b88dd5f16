// The messages that have arrived and that the program has not read yet: the content of its stdin.

"use strict";

/** @type {Buffer[]} */
const lines = [];

/** @param {string} message One message, or several lines that arrive as one chunk. */
function add(message) {
  lines.push(Buffer.from(`${message}\n`));
}

function isEmpty() {
  return lines.length === 0;
}

/**
 * Removes the oldest chunk, or its first `maxBytes` bytes. The inbox must not be empty.
 * @param {number} maxBytes
 */
function take(maxBytes) {
  const line = lines[0];
  if (line.length <= maxBytes) {
    lines.shift();
    return line;
  }

  lines[0] = line.subarray(maxBytes);
  return line.subarray(0, maxBytes);
}

module.exports = { add, isEmpty, take };
