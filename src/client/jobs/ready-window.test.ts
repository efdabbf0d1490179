import * as fc from "fast-check";
import { expect, it } from "vitest";
import { amount } from "../../../test/support/amounts.ts";
import type { KeyValue } from "../values/coding.ts";
import type { Demand } from "./choice.ts";
import { QueueLayout } from "./layout.ts";
import { ReadyWindow, WINDOW_SIZE } from "./ready-window.ts";

const layout = new QueueLayout("q/");
const KEYS = Array.from({ length: 3 * WINDOW_SIZE }, (_, n) => layout.readyKey(`job${n}`, n));
const ALL: Demand = { count: 1e9, capacity: 1e9, rank: 0, workers: 1, held: new Set(), writeMs: 0, wallMs: 1e9, monotonicMs: 0 };

/** A queue's `ready` keys, and a window that follows them as a worker's does. */
class Model {
  readonly window = new ReadyWindow(layout);
  readonly stored = new Map<string, KeyValue<Uint8Array>>();
  /** The revisions that the worker has tried to claim. */
  readonly tried = new Set<number>();
  #revision = 0;

  put(key: string): void {
    this.#revision += 1;
    const kv = { key, value: new Uint8Array(0), modRevision: this.#revision } as KeyValue<Uint8Array>;
    this.stored.set(key, kv);
    this.window.put(kv);
  }

  delete(key: string): void {
    this.stored.delete(key);
    this.window.delete(key);
  }

  get sorted(): KeyValue<Uint8Array>[] {
    return KEYS.flatMap((key) => this.stored.get(key) ?? []);
  }

  refill(): void {
    const { last } = this.window;
    if (!this.window.needsRefill || last === undefined) return;
    const rest = this.sorted.filter(({ key }) => key > last);
    this.window.extend(rest.slice(0, WINDOW_SIZE), rest.length > WINDOW_SIZE);
  }
}

const step = fc.record({
  action: fc.constantFrom("put", "put", "delete", "replay", "claim"),
  from: fc.oneof(fc.nat(8), fc.nat(KEYS.length)),
  count: fc.oneof(fc.nat(8), fc.nat(KEYS.length), fc.constant(KEYS.length)),
});

it("offers each stored job up to `last` once, in order, until the worker has tried it", () => {
  const property = fc.property(fc.array(step, { minLength: 10, maxLength: 20 }), (steps) => {
    const model = new Model();
    const { window, stored, tried } = model;
    for (const { action, from, count } of steps) {
      const keys = KEYS.slice(from, from + count);
      if (action === "put") for (const key of keys) model.put(key);
      if (action === "delete") for (const key of keys) model.delete(key);
      if (action === "replay") for (const kv of keys.flatMap((key) => stored.get(key) ?? [])) window.put(kv);
      if (action === "claim") {
        for (const job of window.choose({ ...ALL, count: count % 16 }).jobs) {
          job.tried = true;
          tried.add(job.revision);
        }
      }
      model.refill();

      const { last } = window;
      const covered = model.sorted.filter(({ key }) => last === undefined || key <= last);
      const offered = window.choose(ALL).jobs.map(({ revision }) => revision);
      // The window forgets an attempt when it drops the job, so it may offer that job again.
      const untried = (revisions: number[]): string => revisions.filter((revision) => !tried.has(revision)).join();
      expect(untried(offered)).toBe(untried(covered.map(({ modRevision }) => modRevision)));
      expect(new Set(offered).size).toBe(offered.length);
      expect(covered.length).toBeLessThanOrEqual(2 * WINDOW_SIZE);
      expect(covered.length).toBeGreaterThanOrEqual(Math.min(stored.size, WINDOW_SIZE / 2));
    }
  });
  fc.assert(property, { numRuns: amount(25), endOnFailure: true });
});

it("lets one worker take every job, also delayed ones, if the other workers are dead", () => {
  const worker = fc.record({ workers: fc.integer({ min: 1, max: 9 }), place: fc.nat(), count: fc.integer({ min: 1, max: 4 }) });
  const property = fc.property(worker, ({ workers, place, count }) => {
    const model = new Model();
    model.refill();
    for (const key of KEYS.slice(0, 60)) model.put(key);
    for (let nowMs = 0; model.stored.size > 0;) {
      const demand = { ...ALL, count, capacity: count, workers, rank: place % workers, wallMs: nowMs, monotonicMs: nowMs };
      const { jobs, waitMs } = model.window.choose(demand);
      for (const { key, dueAt } of jobs) {
        expect(dueAt <= nowMs && model.stored.has(key)).toBe(true);
        model.delete(key);
      }
      if (jobs.length > 0) continue;
      expect(waitMs > 0 && waitMs <= 50, `a wait of ${waitMs} ms`).toBe(true);
      nowMs += waitMs;
    }
  });
  fc.assert(property, { numRuns: amount(50) });
});

it("takes the newest jobs of another worker, unless older ones have waited long", () => {
  const model = new Model();
  model.refill();
  for (const key of KEYS.slice(0, 40)) model.put(key);
  const choose = (rank: number, monotonicMs: number, count: number): number[] =>
    model.window.choose({ ...ALL, count, workers: 2, rank, monotonicMs }).jobs.map(({ dueAt }) => dueAt);
  for (const dueAt of choose(0, 0, 40)) model.delete(KEYS[dueAt] as string);
  const others = choose(1, 0, 40);
  expect([choose(0, 0, 3), choose(0, 50, 3), choose(0, 500, 3)]).toEqual([[], others.slice(-3).reverse(), others.slice(0, 3)]);
});
