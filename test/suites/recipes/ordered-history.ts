/** Replays the history of a queue of ordered jobs, whose IDs begin with their key and a dot. */

import type { EtcdClient, WatchEvent } from "../../../src/client/index.ts";
import { jobKeyOf } from "../../../src/layouts/undo-rule.ts";
import { check, eventsSinceStart, type RecipeRun } from "./checks.ts";

/** The prefixes of the keys that the test's handlers and its operator write. */
export const MARKS = { done: "done/", canceling: "canceling/", restore: "restore/", end: "the end" } as const;

export interface Tally {
  finished: number;
  aborts: number;
  cancellations: number;
  restoreSteps: number;
}

/**
 * Checks that each job commits once, and after all jobs that were added to its key before it, that
 * `cancelKey` lets no job run without its predecessors, and that no aborted job starts again.
 */
export async function checkHistory(client: EtcdClient, run?: RecipeRun): Promise<Tally> {
  const history = new History();
  await client.put(MARKS.end, "", { retry: "always" });
  for await (const { events } of eventsSinceStart(run, client, "")) {
    const revisions = new Map<number, WatchEvent[]>();
    for (const event of events) revisions.set(event.revision, [...(revisions.get(event.revision) ?? []), event]);
    for (const one of revisions.values()) {
      if (one[0]?.key === MARKS.end) return history.end();
      history.apply(one);
    }
  }
  throw new Error("the watch has ended early");
}

class History {
  readonly #tally: Tally = { finished: 0, aborts: 0, cancellations: 0, restoreSteps: 0 };
  readonly #lines = new Map<string, string[]>();
  /** The jobs that existed when `cancelKey` was called for their key. */
  readonly #condemned = new Set<string>();
  readonly #cancelled = new Set<string[]>();
  readonly #orphans = new Set<string>();
  /** A worker claims a restored job in order to give it up. */
  readonly #aborted = new Map<string, "running" | "restored">();

  /** Applies the events of one revision. */
  apply(events: readonly WatchEvent[]): void {
    if (events.some(({ key }) => key.startsWith(MARKS.restore))) {
      this.#tally.restoreSteps += 1;
      for (const id of this.#aborted.keys()) this.#aborted.set(id, "restored");
      return;
    }
    const done = events.find(({ key }) => key.startsWith(MARKS.done))?.key.slice(MARKS.done.length);
    if (done !== undefined) this.#onDone(done);
    for (const event of events) {
      const { role, id = "" } = jobKeyOf(event.key) ?? {};
      if (event.type === "delete") {
        if (role === "jobs" && id !== done) this.#onCancelled(id);
      } else if (event.key.startsWith(MARKS.canceling)) {
        const line = this.#lineOf(event.key.slice(MARKS.canceling.length));
        this.#cancelled.add(line);
        for (const one of line) this.#condemned.add(one);
      } else if (role === "jobs") this.#lineOf(id).push(id);
      else if (role === "dead") this.#aborted.delete(id);
      else if (role === "active") check(this.#aborted.get(id) !== "running", `job ${id} started again after its abort`);
      else if (role === "due" && event.kv.value === "abort") {
        this.#tally.aborts += 1;
        if (!this.#aborted.has(id)) this.#aborted.set(id, "running");
      }
    }
  }

  end(): Tally {
    const lost = [...this.#lines.values()].flat();
    check(lost.length === 0, `the jobs ${lost} were lost`);
    return this.#tally;
  }

  #onDone(id: string): void {
    const expected = this.#lineOf(id).shift();
    check(id === expected, `job ${id} committed out of order: ${expected} was next`);
    check(!this.#orphans.has(id), `job ${id} committed without its predecessors`);
    check(this.#aborted.get(id) !== "restored", `job ${id} started again after its abort and a restore`);
    this.#tally.finished += 1;
  }

  #onCancelled(id: string): void {
    const line = this.#lineOf(id);
    check(this.#cancelled.has(line), `job ${id} was deleted without a commit`);
    const at = line.indexOf(id);
    for (const later of line.slice(at + 1)) if (this.#condemned.has(later)) this.#orphans.add(later);
    line.splice(at, 1);
    this.#tally.cancellations += 1;
  }

  #lineOf(id: string): string[] {
    const [name = ""] = id.split(".");
    const line = this.#lines.get(name) ?? [];
    this.#lines.set(name, line);
    return line;
  }
}
