/**
 * Node's own timers, which keep running when a test of the embedding program installs fake ones. A
 * member does real I/O, and would hang if it waited for fake time.
 */
import { performance } from "node:perf_hooks";
import * as timers from "node:timers";

type Timers = Pick<typeof timers, "setTimeout" | "clearTimeout" | "setInterval" | "clearInterval" | "setImmediate">;

const { setTimeout, clearTimeout, setInterval, clearInterval, setImmediate } = timers;

/**
 * Some tools also replace the functions of `node:timers`. If one did so before that module was
 * first imported, the globals are used, because they become real again when the fakes are removed.
 */
export const realTimers: Timers =
  setTimeout.name === "setTimeout" ? { setTimeout, clearTimeout, setInterval, clearInterval, setImmediate } : globalThis;

/** `faultRun` replaces `performance.now`, while a real member may be running beside it. */
export const realPerformance = { now: performance.now.bind(performance) };
