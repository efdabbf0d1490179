/** Serves lagging watchers in rotation, from the cache of recent revisions or from the store. */

import { assert } from "../base/assert.ts";
import { inSteps, STEP_ITEMS, type Steps } from "../base/async/steps.ts";
import { EtcdError } from "../base/errors.ts";
import type { Revision } from "../base/ids.ts";
import type { HistoryLimits, MvccEvent } from "../mvcc/index.ts";
import { type Portion, portionOf } from "./backpressure.ts";
import { HistoryBatch, previousMissing, type RecentRevisions } from "./catch-up.ts";
import { CatchUpSize } from "./catch-up-size.ts";
import type { HubState, WatchHubOptions } from "./hub.contract.ts";
import type { LargeRevisions } from "./large-revisions.ts";
import type { PreviousValues } from "./previous-values.ts";
import { headerOf } from "./progress.ts";
import { type SharedEvent, WatchEvent } from "./watch-event.ts";
import { type Watcher, WatchOption } from "./watcher.ts";
import type { WatcherSet } from "./watcher-set.ts";

/** Reads of the store in one call of `catchUp`. */
const READS_PER_ROUND = 16;
/** If more watchers lag, they share reads of the whole history instead of reading their own keys. */
const KEY_READERS_MAX = 256;
/** A small read blocks the event loop for about a millisecond at a time. */
const SMALL_READ = { revisionsMax: 100, bytesMax: 256 * 1024 };
/**
 * The approximate size of one read from the store. With less, long histories would arrive in
 * smaller responses than etcd's.
 */
const HISTORY_BYTES = 4 * 1024 * 1024;
/**
 * The read size for a slow client. Events that do not fit in its queue would be read repeatedly.
 */
const HISTORY_BYTES_MIN = 256 * 1024;
/** Read this multiple of the queue's free space, because a watcher may match only some events. */
const HISTORY_BYTES_PER_ROOM = 4;
/**
 * The work between two yields during catch-up: events delivered plus watchers visited, about 2 ms.
 */
export const SLICE_WORK = 2000;

export interface CatchUpParts {
  readonly state: HubState;
  readonly watchers: WatcherSet;
  readonly previous: PreviousValues;
  readonly recent: RecentRevisions;
  readonly large: LargeRevisions;
  /** Notifies the owners of streams that became readable. */
  readonly flush: () => void;
}

export class CatchUpRounds {
  readonly #size = new CatchUpSize();
  readonly #options: WatchHubOptions;
  readonly #state: HubState;
  readonly #watchers: WatcherSet;
  readonly #previous: PreviousValues;
  readonly #recent: RecentRevisions;
  readonly #large: LargeRevisions;
  readonly #flush: () => void;
  #reads = 0;

  constructor(options: WatchHubOptions, parts: CatchUpParts) {
    this.#options = options;
    this.#state = parts.state;
    this.#watchers = parts.watchers;
    this.#previous = parts.previous;
    this.#recent = parts.recent;
    this.#large = parts.large;
    this.#flush = parts.flush;
  }

  /** Runs one round. Calls must not overlap. */
  async run(): Promise<void> {
    for (let reads = 0; reads < READS_PER_ROUND; reads += 1) {
      const generation = this.#state.generation;
      // Serve watchers from the cache first. They need no read and should not wait for those far
      // behind.
      if (this.#someAreRecent()) {
        await this.#serve(this.#recent.batch(), generation, true);
        if (this.#state.generation !== generation) return;
      }
      const head = this.#nextInTurn();
      if (head === undefined) {
        this.#size.onIdle();
        return;
      }
      if (!this.#recent.covers(head.next)) {
        await this.#serveFromStore(head);
        if (this.#state.generation !== generation) return;
      }
      await this.#options.yieldNow();
    }
  }

  #someAreRecent(): boolean {
    for (const watcher of this.#watchers.lagging) if (this.#recent.covers(watcher.next)) return true;
    return false;
  }

  /**
   * Returns the first lagging watcher of the stream that has waited longest for a read. Watchers
   * that cannot be served are cancelled (compacted) or stalled (their stream is full).
   */
  #nextInTurn(): Watcher | undefined {
    let head: Watcher | undefined;
    for (const watcher of this.#watchers.lagging) {
      if (head !== undefined && watcher.stream.lastRead >= head.stream.lastRead) continue;
      if (watcher.next < this.#state.source.compactRevision) this.#watchers.cancelCompacted(watcher, this.#state.source.compactRevision);
      else if (watcher.stream.full) this.#watchers.stall(watcher);
      else head = watcher;
    }
    if (head !== undefined) {
      head.stream.lastRead = ++this.#reads;
      head.stream.makeRoom(head.next, HISTORY_BYTES / HISTORY_BYTES_PER_ROOM);
    }
    this.#flush();
    return head;
  }

  /** Reads the next batch of `head`, and serves all watchers that it covers. */
  async #serveFromStore(head: Watcher): Promise<void> {
    const { generation, notified } = this.#state;
    const from = head.next;
    const isSmall = this.#size.isSmall(notified, this.#watchers.lagging.size);
    const batch = await this.#read(head, notified, {
      revisionsMax: Math.min(this.#options.catchUpRevisionsMax, isSmall ? SMALL_READ.revisionsMax : Number.POSITIVE_INFINITY),
      bytesMax: Math.min(
        isSmall ? SMALL_READ.bytesMax : HISTORY_BYTES,
        Math.max(HISTORY_BYTES_MIN, HISTORY_BYTES_PER_ROOM * head.stream.roomBytes),
      ),
      key: head.end === undefined && this.#watchers.lagging.size <= KEY_READERS_MAX ? head.start : undefined,
    });
    if (batch === undefined || this.#state.generation !== generation) return;
    if (batch === "large") await this.#large.serve(from, this.#watchers.lagging);
    else {
      this.#size.onRead(batch.next - batch.from);
      await this.#serve(batch, generation, false);
    }
  }

  /** Reads a batch of history. Returns undefined if it was compacted meanwhile. */
  async #read({ next: from, stream }: Watcher, upTo: Revision, limits: HistoryLimits): Promise<HistoryBatch | "large" | undefined> {
    const { source, generation } = this.#state;
    try {
      const { events, next, isOversized } = await source.history(from, upTo, {
        ...limits,
        revisionBytesMax: this.#options.revisionBytesMax,
      });
      assert(next <= upTo + 1, "a history read went past its last revision", { next, upTo });
      stream.onHistoryRead(events.length);
      if (isOversized === true && next === from) return "large";
      const changes = await inSteps(watchEventsOf(events), this.#options.yieldNow);
      return this.#state.generation === generation ? new HistoryBatch(changes, from, next, limits.key) : undefined;
    } catch (error) {
      // The store was closed because it was replaced or the hub closed, so the result is not
      // needed.
      if (this.#state.generation !== generation) return undefined;
      if (!EtcdError.is(error) || error.reason !== "compacted") throw error;
      // The next pass cancels the watcher with the compaction revision that made this read fail.
      assert(source.compactRevision > from, "a history read failed as compacted above the compaction revision", { from });
      return undefined;
    }
  }

  /** Serves the watchers whose next revision is in the batch. */
  async #serve(batch: HistoryBatch, generation: number, recent: boolean): Promise<void> {
    const waiting: Watcher[] = [];
    for (const watcher of this.#watchers.lagging) if (batch.covers(watcher)) waiting.push(watcher);
    let work = 0;
    let at = 0;
    while (at < waiting.length) {
      const watcher = waiting[at] as Watcher;
      if (watcher.state !== "lagging" || !batch.covers(watcher)) {
        at += 1;
        continue;
      }
      const matching = await this.#inSteps(batch.matching(watcher));
      const missing = matching === undefined ? undefined : await this.#inSteps(previousMissing(watcher, matching));
      if (matching === undefined || missing === undefined) return;
      const excess = missing.length === 0 ? undefined : await this.#inSteps(this.#previous.firstExcess(missing));
      if (this.#state.generation !== generation) return;
      if (excess === watcher.next) {
        await this.#large.serve(excess, this.#watchers.lagging);
        if (this.#state.generation !== generation || (recent && batch.next <= this.#state.notified)) return;
        at += 1;
        continue;
      }
      if (excess !== undefined) {
        matching.length = matching.findIndex(({ revision }) => revision >= excess);
        // The cached events would keep all their previous values alive.
        if (recent) this.#recent.clear(this.#state.notified + 1);
      }
      const portion = await this.#inSteps(portionOf(watcher, matching, this.#formFor(watcher), this.#options.fragmentBytes));
      if (portion === undefined) return;
      // It may have been cancelled meanwhile.
      if (watcher.state === "lagging") this.#handOutHistory(watcher, portion, excess ?? batch.next);
      at += 1;
      work += 1 + matching.length;
      if (work >= SLICE_WORK) {
        this.#flush();
        await this.#options.yieldNow();
        if (this.#state.generation !== generation || (recent && batch.next <= this.#state.notified)) return;
        work = 0;
      }
    }
    this.#flush();
  }

  /**
   * Runs the steps, synchronously if there is little work. Returns undefined if the source was
   * replaced meanwhile.
   */
  #inSteps<Result>(steps: Steps<Result>): Result | undefined | Promise<Result | undefined> {
    const generation = this.#state.generation;
    const result = inSteps(steps, this.#options.yieldNow);
    if (!(result instanceof Promise)) return result;
    return result.then((value) => (this.#state.generation === generation ? value : undefined));
  }

  #formFor(watcher: Watcher): (event: WatchEvent) => SharedEvent {
    return watcher.has(WatchOption.prevKv) ? this.#previous.lookUp : (event) => event.plain;
  }

  /** Queues the prepared events and advances the watcher past them. */
  #handOutHistory(watcher: Watcher, { pieces, eventCount, waits }: Portion, batchNext: Revision): void {
    if (eventCount > 0) {
      watcher.stream.pushPieces(watcher, headerOf(this.#state.notified), pieces, eventCount);
      this.#state.eventsTotal += eventCount;
    }
    const next = waits ?? batchNext;
    assert(next >= watcher.next, "a watcher's next revision decreased");
    watcher.next = next;
    this.#watchers.lagging.delete(watcher);
    if (watcher.next > this.#state.notified) this.#watchers.sync(watcher);
    else if (eventCount === 0 && waits !== undefined && !watcher.stream.nothingUnread) this.#watchers.setAside(watcher);
    else this.#watchers.lagging.add(watcher);
  }
}

function* watchEventsOf(events: readonly MvccEvent[]): Steps<WatchEvent[]> {
  const changes: WatchEvent[] = [];
  for (const event of events) {
    changes.push(new WatchEvent(event));
    if (changes.length % STEP_ITEMS === 0) yield;
  }
  return changes;
}
