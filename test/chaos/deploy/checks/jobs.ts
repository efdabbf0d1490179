/** Checks that each job and each scheduled run commits its result, and only once. */
import type { KeyValue } from "../../../../src/client/index.ts";
import { PROGRESS_MS, type World } from "../world.ts";

export const RESULTS = "app/results/";
export const SCHEDULE_SECONDS = 10;

export const runKey = (wallMs: number): string => `${RESULTS}run-${wallMs}`;

export class JobChecks {
  readonly #world: World;
  /** The revision of each result that was read. */
  readonly #committed = new Map<string, number>();
  /** Since when each missing result is due, in the time that the service has served. */
  readonly #due = new Map<string, number>();
  readonly #startedMs = new Map<string, number>();
  #nextRunWallMs: number | undefined;
  #servedMs = 0;
  #readMs = 0;

  constructor(world: World) {
    this.#world = world;
  }

  get missing(): readonly string[] {
    return [...this.#due.keys()];
  }

  expect(key: string): void {
    if (!this.#committed.has(key)) this.#due.set(key, this.#servedMs);
  }

  /** Returns the time of the handler's previous start, if it had one. */
  onStart(key: string): number | undefined {
    const earlierMs = this.#startedMs.get(key);
    this.#startedMs.set(key, this.#world.now);
    return earlierMs;
  }

  /** From the first run on, every scheduled time is due. */
  onRun(wallMs: number): void {
    this.#nextRunWallMs ??= wallMs;
  }

  onRead(results: readonly KeyValue[], wallMs: number): void {
    const world = this.#world;
    // A longer gap between two reads is an outage.
    this.#servedMs += Math.min(2000, world.now - this.#readMs);
    this.#readMs = world.now;
    for (; this.#nextRunWallMs !== undefined && this.#nextRunWallMs <= wallMs; this.#nextRunWallMs += SCHEDULE_SECONDS * 1000) {
      this.expect(runKey(this.#nextRunWallMs));
    }
    for (const { key, version, modRevision } of results) {
      if (version > 1 || (this.#committed.get(key) ?? modRevision) !== modRevision) world.violate("D9", `${key} was committed twice`);
      if (!this.#committed.has(key)) world.count(key.includes("/run-") ? "scheduled runs committed" : "jobs committed");
      this.#committed.set(key, modRevision);
      this.#due.delete(key);
    }
    for (const [key, sinceMs] of this.#due) {
      if (this.#servedMs - sinceMs > PROGRESS_MS) world.violate("D9", `${key} is still missing after ${PROGRESS_MS / 1000} s`);
    }
  }
}
