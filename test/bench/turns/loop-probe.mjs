/**
 * Loaded into a server by `--import`: watches its event loop. SIGUSR2 writes what was seen since
 * the last one to `<HOLDFAST_TURNS>/<pid>.json`.
 *
 * How late a timer of one millisecond comes is what heartbeats and other callers feel. What the
 * thread had to wait for a processor meanwhile is no fault of the server's and is taken off, where
 * the system tells it (Linux); so is told for how long a processor was busy with the thread, which
 * waits for disks are no part of.
 */
import { openSync, readSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";

const TIMER_MS = 1;
const LONG_MS = 50;

const schedule = openSchedule();
const buffer = Buffer.alloc(100);
const profile = process.env.HOLDFAST_TURNS_PROFILE === undefined ? undefined : await import("./turn-profile.mjs");
await profile?.startProfile();

function openSchedule() {
  try {
    return openSync(`/proc/self/task/${process.pid}/schedstat`, "r");
  } catch {
    return undefined;
  }
}

/** Milliseconds that this thread ran, and that it was ready to run and did not. */
function scheduled() {
  if (schedule === undefined) return [0, 0];
  const length = readSync(schedule, buffer, 0, buffer.length, 0);
  const [ran, waited] = buffer.toString("latin1", 0, length).split(" ");
  return [Number(ran) / 1e6, Number(waited) / 1e6];
}

let lastMs = performance.now();
let [lastRanMs, lastWaitedMs] = scheduled();
let longest = { heldMs: 0, fromMs: 0, untilMs: 0 };
let busiestMs = 0;
let long = 0;

setInterval(() => {
  const now = performance.now();
  const [ran, waited] = scheduled();
  const heldMs = now - lastMs - TIMER_MS - (waited - lastWaitedMs);
  if (heldMs > longest.heldMs) longest = { heldMs, fromMs: lastMs, untilMs: now };
  if (heldMs > LONG_MS) long += 1;
  busiestMs = Math.max(busiestMs, ran - lastRanMs);
  lastMs = now;
  lastRanMs = ran;
  lastWaitedMs = waited;
}, TIMER_MS).unref();

process.on("SIGUSR2", async () => {
  const seen = { longestMs: longest.heldMs, busiestMs, long };
  const { fromMs, untilMs } = longest;
  const what = await profile?.takeProfile(fromMs, untilMs);
  const file = join(process.env.HOLDFAST_TURNS ?? "", `${process.pid}.json`);
  writeFileSync(`${file}.new`, JSON.stringify({ ...seen, what }));
  renameSync(`${file}.new`, file);
  longest = { heldMs: 0, fromMs: 0, untilMs: 0 };
  busiestMs = 0;
  long = 0;
  lastMs = performance.now();
  [lastRanMs, lastWaitedMs] = scheduled();
});
