import { expect, test } from "vitest";
import { seededRandom } from "../../base/random.ts";
import { DiskLag } from "./disk-lag.ts";

const TICK_MS = 100;
const HUNG = Number.POSITIVE_INFINITY;

/** Group commit: everything that arrives during one fsync shares the next one. */
class ModelDisk {
  done = 0;
  readonly #fsyncMs: (nowMs: number) => number;
  #running: { upTo: number; endMs: number } | undefined;

  constructor(fsyncMs: (nowMs: number) => number) {
    this.#fsyncMs = fsyncMs;
  }

  step(nowMs: number, given: number): void {
    if (this.#running !== undefined && this.#running.endMs <= nowMs) {
      this.done = this.#running.upTo;
      this.#running = undefined;
    }
    if (given > this.done) this.#running ??= { upTo: given, endMs: nowMs + this.#fsyncMs(nowMs) };
  }
}

interface Run {
  own(nowMs: number): number;
  others(nowMs: number): number;
  readonly writeEveryMs: number;
  readonly durationMs?: number;
}

/** The times at which the member lags. It has two peers, and the election timeout is one second. */
function laggingAt({ own, others, writeEveryMs, durationMs = 60_000 }: Run): number[] {
  const lag = new DiskLag(10);
  const disks = [new ModelDisk(own), new ModelDisk(others), new ModelDisk(others)] as const;
  const times: number[] = [];
  for (let nowMs = 0; nowMs < durationMs; nowMs += 10) {
    const given = 1 + Math.floor(nowMs / writeEveryMs);
    for (const disk of disks) disk.step(nowMs, given);
    if (nowMs % TICK_MS !== 50) continue;
    lag.tick({ given, done: disks[0].done, doneByOthers: Math.min(disks[1].done, disks[2].done) });
    if (lag.lagging) times.push(nowMs);
  }
  return times;
}

test.each([10, 700, 100_000])("a hung disk is detected after about an election timeout, with a write every %i ms", (writeEveryMs) => {
  expect(laggingAt({ own: () => HUNG, others: () => 10, writeEveryMs })[0]).toBeLessThan(1100);
});

test("a hung disk is also detected when the other disks are slow", () => {
  expect(laggingAt({ own: () => HUNG, others: () => 400, writeEveryMs: 30 })).not.toEqual([]);
});

test.each([30, 450, 1000])("a disk with 400 ms fsyncs lags behind quick ones, with a write every %i ms", (writeEveryMs) => {
  const times = laggingAt({ own: () => 400, others: () => 10, writeEveryMs });
  expect(times[0]).toBeLessThan(5000);
  expect(times.at(-1)).toBe(59_950);
});

test("occasional slow fsyncs do not add up", () => {
  expect(laggingAt({ own: (nowMs) => (nowMs % 3000 < 30 ? 700 : 10), others: () => 10, writeEveryMs: 30 })).toEqual([]);
});

test("a member stops lagging an election timeout after its disk has recovered", () => {
  const times = laggingAt({ own: (nowMs) => (nowMs === 0 ? 5000 : 10), others: () => 10, writeEveryMs: 30 });
  expect(times.at(-1)).toBe(5850);
});

test.each([100, 160, 200, 300, 400, 1000, 5000])("no member lags when all fsyncs take about %i ms", (ms) => {
  const random = seededRandom(ms);
  const fsyncMs = (): number => ms * 0.75 + random.below(ms / 2);
  for (const writeEveryMs of [10, 170, 1300, 20_000]) {
    expect(laggingAt({ own: fsyncMs, others: fsyncMs, writeEveryMs, durationMs: 300_000 })).toEqual([]);
  }
});

test("no member lags when all disks hang", () => {
  expect(laggingAt({ own: () => HUNG, others: () => HUNG, writeEveryMs: 30 })).toEqual([]);
});

test("entries that a new leader has removed are not waited for", () => {
  const lag = new DiskLag(10);
  lag.tick({ given: 9, done: 5, doneByOthers: 9 });
  for (let tick = 0; tick < 30; tick++) lag.tick({ given: 6, done: 6, doneByOthers: 6 });
  expect(lag.lagging).toBe(false);
});
