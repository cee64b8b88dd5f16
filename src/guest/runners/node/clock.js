// The clocks of the program, and waiting, which ends a turn and lets simulated time pass.

"use strict";

const inbox = require("./inbox.js");
const lockstep = require("./lockstep.js");
const stdout = require("./stdout.js");

const NS_PER_MS = 1_000_000n;
/** No two readings of a real clock are equal, and programs rely on that for ids. */
const READING_NS = 1_000n;
/** A program whose readings put it this far ahead is polling, and waits for the simulator. */
const MAX_LEAD_NS = NS_PER_MS;

let startNs = 0n;
let turnNs = 0n;
/** Invariant: `nowNs >= turnNs`. */
let nowNs = 0n;
let wallOffsetNs = 0n;

/** @param {lockstep.Turn} firstTurn */
function start(firstTurn) {
  startNs = firstTurn.monotonicNs;
  beginTurn(firstTurn);
}

/** The monotonic time, for the runner. Unlike a reading, it costs no time. */
function peekNs() {
  return nowNs;
}

/** The wall time at which the program started, for the runner. */
function peekWallAtStartNs() {
  return startNs + wallOffsetNs;
}

function readMonotonicNs() {
  nowNs += READING_NS;
  if (nowNs - turnNs >= MAX_LEAD_NS) {
    blockUntil(nowNs);
  }

  return nowNs;
}

function readUptimeNs() {
  return readMonotonicNs() - startNs;
}

function readWallNs() {
  return readMonotonicNs() + wallOffsetNs;
}

/**
 * Waits for a message or the deadline, whichever comes first.
 * @param {bigint} [deadlineNs]
 */
function waitForTurn(deadlineNs) {
  beginTurn(lockstep.endTurn(deadlineNs, stdout.isUnflushed()));
}

/**
 * Waits for the deadline. Messages collect in the inbox meanwhile.
 * @param {bigint | undefined} deadlineNs Without one, the wait never ends.
 */
function blockUntil(deadlineNs) {
  while (deadlineNs === undefined || turnNs < deadlineNs) {
    waitForTurn(deadlineNs);
  }
}

/** @param {lockstep.Turn} turn */
function beginTurn(turn) {
  turnNs = turn.monotonicNs;
  wallOffsetNs = turn.wallNs - turn.monotonicNs;
  if (nowNs < turnNs) {
    nowNs = turnNs;
  }

  if (turn.kind === "message") {
    // This character separates the messages that reach stdin at once.
    inbox.add(turn.argument.replaceAll("\x1e", "\n"));
  }
}

module.exports = {
  NS_PER_MS,
  start,
  peekNs,
  peekWallAtStartNs,
  readMonotonicNs,
  readUptimeNs,
  readWallNs,
  waitForTurn,
  blockUntil,
};
