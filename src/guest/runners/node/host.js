// Facts about the process and the machine that would differ between two runs of one seed.

"use strict";

const clock = require("./clock.js");
const { replace } = require("./patch.js");
const random = require("./random.js");

/** The highest limit that Linux allows. */
const MAX_PID = 2 ** 22;
const MIB = 2 ** 20;

function install() {
  // Programs build unique ids from the pid, so it must differ between nodes and incarnations.
  const pid = 2 + random.drawBelow(MAX_PID - 2);

  replace(memoryUsage, { rss: () => memoryUsage().rss });
  replace(process, { pid, ppid: 1, memoryUsage, cpuUsage });
}

function patchOs() {
  replace(require("node:os"), {
    hostname: () => "localhost",
    networkInterfaces: () => ({}),
    uptime: () => Number(clock.readMonotonicNs()) / 1e9,
    loadavg: () => [0, 0, 0],
    totalmem: () => 8192 * MIB,
    freemem: () => 4096 * MIB,
    availableParallelism: () => 1,
    cpus: () => [describeCpu()],
  });
}

function memoryUsage() {
  return { rss: 64 * MIB, heapTotal: 32 * MIB, heapUsed: 16 * MIB, external: 0, arrayBuffers: 0 };
}

/**
 * Reports the uptime as CPU time, so that a loop that waits for CPU time ends.
 * @param {{ user: number }} [since]
 */
function cpuUsage(since) {
  const uptimeUs = Number(clock.readUptimeNs() / 1000n);
  return { user: uptimeUs - (since?.user ?? 0), system: 0 };
}

function describeCpu() {
  const times = { user: 0, nice: 0, sys: 0, idle: 0, irq: 0 };
  return { model: "simulated", speed: 1000, times };
}

module.exports = { install, patchOs };
