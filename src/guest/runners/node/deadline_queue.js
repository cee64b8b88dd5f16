// A binary heap of deadlines. Equal deadlines keep the order in which they were added.

"use strict";

/**
 * @typedef {object} Entry
 * @property {bigint} deadlineNs
 * @property {number} sequence
 * @property {(() => void) | undefined} callback Absent if the entry is cancelled.
 */

class DeadlineQueue {
  /** @type {Entry[]} */
  #heap = [];
  #nextSequence = 0;

  /**
   * @param {bigint} deadlineNs
   * @param {() => void} callback
   * @returns {Entry}
   */
  add(deadlineNs, callback) {
    const entry = { deadlineNs, sequence: this.#nextSequence, callback };
    this.#nextSequence += 1;

    let index = this.#heap.length;
    while (index > 0) {
      const parent = (index - 1) >> 1;
      if (!precedes(entry, this.#heap[parent])) {
        break;
      }
      this.#heap[index] = this.#heap[parent];
      index = parent;
    }
    this.#heap[index] = entry;

    return entry;
  }

  /**
   * The entry stays in the heap until it is the first one.
   * @param {Entry} entry
   */
  cancel(entry) {
    entry.callback = undefined;
  }

  /** @returns {Entry | undefined} The earliest entry that is not cancelled. */
  peek() {
    while (this.#heap.length > 0 && this.#heap[0].callback === undefined) {
      this.#removeFirst();
    }

    return this.#heap[0];
  }

  #removeFirst() {
    const heap = this.#heap;
    const last = heap.pop();
    if (last === undefined || heap.length === 0) {
      return;
    }

    let index = 0;
    for (let child = 1; child < heap.length; child = 2 * index + 1) {
      if (child + 1 < heap.length && precedes(heap[child + 1], heap[child])) {
        child += 1;
      }
      if (!precedes(heap[child], last)) {
        break;
      }
      heap[index] = heap[child];
      index = child;
    }
    heap[index] = last;
  }
}

/**
 * @param {Entry} left
 * @param {Entry} right
 */
function precedes(left, right) {
  if (left.deadlineNs === right.deadlineNs) {
    return left.sequence < right.sequence;
  }

  return left.deadlineNs < right.deadlineNs;
}

module.exports = { DeadlineQueue };
