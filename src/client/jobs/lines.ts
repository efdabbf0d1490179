/** A worker's view of the jobs with a key. It moves them into their lines, and offers the heads. */

import { untilAnswered } from "../concurrency/outages.ts";
import type { RecordClient } from "../concurrency/records.ts";
import type { WatchEvent } from "../watches/watch.ts";
import { type Choice, type Demand, interleave, type ReadyJob } from "./choice.ts";
import type { QueueLayout } from "./layout.ts";
import { LineHeads, type LineHost } from "./line-heads.ts";
import type { Moves } from "./moves.ts";
import type { JobPolicy } from "./policy.ts";
import { Promoter } from "./promoter.ts";
import { ReadyWindow, WINDOW_SIZE } from "./ready-window.ts";
import { endOf } from "./states.ts";
import { UnsortedJobs } from "./unsorted-jobs.ts";

export interface LinesOptions {
  readonly client: RecordClient;
  readonly policy: JobPolicy;
  readonly moves: Moves;
  /** Stops all requests, and is aborted when one fails. */
  readonly retired: AbortController;
  /** Another job may be ready. */
  readonly onChanged: () => void;
}

/** The ordered jobs, or the other jobs with a key. */
interface Group {
  readonly heads: LineHeads;
  readonly windows: readonly ReadyWindow[];
  readonly promoters: readonly Promoter[];
}

export class Lines {
  /** The caller refills them. */
  readonly windows: readonly ReadyWindow[];
  readonly #client: RecordClient;
  readonly #layout: QueueLayout;
  readonly #unsorted: UnsortedJobs;
  readonly #ordered: Group;
  readonly #groups: readonly Group[];
  #lastWasInLine = false;
  #lastWasOrdered = false;

  constructor({ client, policy, moves, retired, onChanged }: LinesOptions) {
    const { clock } = client;
    const { layout } = policy;
    const unsorted = new UnsortedJobs(layout);
    const [timed, timedOrdered] = [
      new ReadyWindow(layout, undefined, layout.timed),
      new ReadyWindow(layout, undefined, layout.timedOrdered),
    ];
    const host: LineHost = {
      layout,
      probationOf: (record) => policy.probationMs(record),
      sortedUpTo: (line) => unsorted.sortedUpTo(line),
      read: (ops) => {
        const txn = client.txn().do(...ops);
        return untilAnswered(clock, retired.signal, (options) => txn.commit(options));
      },
      onChanged,
      onError: (error) => retired.abort(error),
    };
    const promoter = (jobs: ReadyWindow | UnsortedJobs, dueInMs: (job: ReadyJob) => number): Promoter =>
      new Promoter(clock, jobs, dueInMs, moves, retired);
    const atDueTime = (job: ReadyJob): number => job.dueAt - clock.wallMs();
    // A new job is due when it is seen, whatever its producer's clock has shown.
    const sorter = promoter(unsorted, (job) => {
      job.seenMs ??= clock.monotonicMs();
      return job.seenMs - clock.monotonicMs();
    });
    const keyed: Group = {
      heads: new LineHeads(host, layout.waiting),
      windows: [timed],
      promoters: [promoter(timed, atDueTime)],
    };
    this.#ordered = {
      heads: new LineHeads(host, layout.waitingOrdered),
      windows: [unsorted.window, timedOrdered],
      promoters: [sorter, promoter(timedOrdered, atDueTime)],
    };
    this.#client = client;
    this.#layout = layout;
    this.#unsorted = unsorted;
    this.#groups = [keyed, this.#ordered];
    this.windows = this.#groups.flatMap(({ windows }) => windows);
  }

  /** Call it once, before the events that follow `revision`. */
  async scan(revision: number, signal: AbortSignal): Promise<void> {
    const { unsorted } = this.#layout;
    const range = { end: endOf(unsorted), limit: WINDOW_SIZE, revision };
    for (let from = unsorted, more = true; more;) {
      const page = await untilAnswered(this.#client.clock, signal, (options) => this.#client.range(from, { ...options, ...range }));
      for (const kv of page.kvs) this.#unsorted.add(kv);
      [from, more] = [`${page.kvs.at(-1)?.key}\0`, page.more];
    }
  }

  /** Call {@link advance} after a batch of events. */
  apply(event: WatchEvent<Uint8Array>): void {
    const window = this.windows.find(({ folder }) => event.key.startsWith(folder));
    if (window === undefined) for (const { heads } of this.#groups) heads.apply(event);
    else if (event.type === "put") window.put(event.kv);
    else window.delete(event.key);
    if (window !== this.#unsorted.window) return;
    if (event.type === "put") this.#unsorted.add(event.kv);
    else this.#unsorted.delete(event.key);
  }

  /** @param revision all events up to it are applied */
  advance(rank: number, revision: number): void {
    this.#unsorted.advance(revision);
    this.#ordered.heads.onSorted();
    for (const { heads, promoters } of this.#groups) {
      heads.refresh();
      for (const promoter of promoters) promoter.wake(rank);
    }
  }

  /** Adds the heads of lines to `keyless`. The kinds of jobs alternate, so that none starves. */
  choose(demand: Demand, keyless: Choice): Choice {
    const choices = this.#groups.flatMap(({ heads }) => (heads.size === 0 ? [] : [heads.choose(demand)]));
    if (choices.length === 0) return keyless;
    const inLines = (this.#lastWasOrdered ? choices : choices.reverse()).reduce((first, second) => interleave(first, second));
    return this.#lastWasInLine ? interleave(keyless, inLines) : interleave(inLines, keyless);
  }

  /** The worker tries to claim this job. */
  onChosen({ key, line }: ReadyJob): void {
    this.#lastWasInLine = line !== undefined;
    if (line !== undefined) this.#lastWasOrdered = this.#layout.isOrdered(key);
  }

  /** Call it once `retired` is aborted. */
  stop(): void {
    for (const { promoters } of this.#groups) for (const promoter of promoters) promoter.stop();
  }
}
