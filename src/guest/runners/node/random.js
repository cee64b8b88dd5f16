// The seeded generator behind all random numbers: xoshiro128** of Blackman and Vigna, with a state
// that SplitMix64 derives from the seed.

"use strict";

const { replace } = require("./patch.js");

const state = new Uint32Array(4);

/** @param {bigint} value */
function seed(value) {
  for (let index = 0; index < state.length; index += 1) {
    let bits = BigInt.asUintN(64, value + BigInt(index + 1) * 0x9e3779b97f4a7c15n);
    bits = BigInt.asUintN(64, (bits ^ (bits >> 30n)) * 0xbf58476d1ce4e5b9n);
    bits = BigInt.asUintN(64, (bits ^ (bits >> 27n)) * 0x94d049bb133111ebn);
    state[index] = Number(BigInt.asUintN(32, bits ^ (bits >> 31n)));
  }
}

function install() {
  replace(Math, { random: drawFraction });
}

/** A uniform number from 0 to below 1. */
function drawFraction() {
  return draw53Bits() / 2 ** 53;
}

/**
 * A uniform integer from 0 to below `bound`.
 * @param {number} bound At most 2^53.
 */
function drawBelow(bound) {
  // Values beyond the last whole multiple of the bound would favour small results.
  const limit = 2 ** 53 - (2 ** 53 % bound);

  let value = draw53Bits();
  while (value >= limit) {
    value = draw53Bits();
  }

  return value % bound;
}

/** @param {Uint8Array} bytes */
function fill(bytes) {
  for (let index = 0; index < bytes.length; index += 1) {
    bytes[index] = draw32Bits() >>> 24;
  }
}

function draw53Bits() {
  const high = draw32Bits() >>> 11;
  const low = draw32Bits();

  return high * 2 ** 32 + low;
}

function draw32Bits() {
  const result = Math.imul(rotateLeft(Math.imul(state[1], 5), 7), 9) >>> 0;
  const shifted = state[1] << 9;

  state[2] ^= state[0];
  state[3] ^= state[1];
  state[1] ^= state[2];
  state[0] ^= state[3];
  state[2] ^= shifted;
  state[3] = rotateLeft(state[3], 11);

  return result;
}

/**
 * @param {number} bits
 * @param {number} count
 */
function rotateLeft(bits, count) {
  return (bits << count) | (bits >>> (32 - count));
}

module.exports = { seed, install, drawBelow, fill };
