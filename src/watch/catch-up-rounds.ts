/**
 * Serves lagging watchers. After a restart, thousands resume from different revisions, in any
 * order. Together they should cost about one pass over the history, plus their events.
 *
 * 1. The cache of recent revisions serves the watchers near the present.
 * 2. The store's index finds the events of a small range with few changes, without a pass.
 * 3. All other watchers share reads of the history. Most reads start at the oldest watcher, so they
 *    form one pass that takes the other watchers along as it reaches them.
 * 4. Every third read goes to the stream that has waited longest, so a watcher far behind cannot
 *    hold up the others. These reads add at most half a pass. Rotation alone would cost a pass for
 *    each watcher, because watchers that advance equally fast never meet.
 */

import { assert } from "../base/assert.ts";
import { atOnce, inSteps, STEP_ITEMS, type Steps } from "../base/async/steps.ts";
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
/** One in so many reads goes to the stream that has waited longest. */
const ROTATION_PERIOD = 3;
/** Searches of the index that count as one read, and how many of them load rows concurrently. */
const SEARCHES_PER_READ = 256;
const CONCURRENT_SEARCHES = 8;
/** The cost of a search without its events, in the units of {@link SLICE_WORK}. */
const SEARCH_WORK = 20;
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

/** The result of a search of the index, for watchers of the same range. */
interface Found {
  readonly batch: HistoryBatch;
  readonly watchers: readonly Watcher[];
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
  /** The work since the last yield. */
  #work = 0;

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
        await this.#serve(this.#recent.batch(), this.#watchers.lagging, generation, true);
        if (this.#state.generation !== generation) return;
      }
      const head = this.#nextInTurn();
      if (head === undefined) {
        this.#size.onIdle();
        return;
      }
      if (!this.#recent.covers(head.next)) {
        if (this.#watchers.unsearched.size > 0) await this.#serveFromIndex(head);
        if (this.#state.generation !== generation) return;
        if (head.state === "lagging" && !this.#watchers.unsearched.has(head)) await this.#serveFromStore(head);
        if (this.#state.generation !== generation) return;
      }
      await this.#pause();
    }
  }

  #someAreRecent(): boolean {
    for (const watcher of this.#watchers.lagging) if (this.#recent.covers(watcher.next)) return true;
    return false;
  }

  /**
   * Returns the oldest lagging watcher, or the first of the stream that has waited longest for a
   * read. Watchers that cannot be served are cancelled (compacted) or stalled (their stream is
   * full).
   */
  #nextInTurn(): Watcher | undefined {
    const rotates = this.#reads % ROTATION_PERIOD === ROTATION_PERIOD - 1;
    let head: Watcher | undefined;
    for (const watcher of this.#watchers.lagging) {
      if (head !== undefined && (rotates ? watcher.stream.lastRead >= head.stream.lastRead : watcher.next >= head.next)) continue;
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

  /** Searches the index for unsearched watchers, beginning with `head`. */
  async #serveFromIndex(head: Watcher): Promise<void> {
    const { generation } = this.#state;
    const { unsearched } = this.#watchers;
    const waiting = unsearched.values();
    for (let searches = 0; searches < SEARCHES_PER_READ && unsearched.size > 0; searches += CONCURRENT_SEARCHES) {
      const running = unsearched.has(head) && searches === 0 ? [this.#search(head)] : [];
      while (running.length < CONCURRENT_SEARCHES) {
        const watcher = waiting.next().value;
        if (watcher === undefined) break;
        running.push(this.#search(watcher));
      }
      for (const found of await Promise.all(running)) {
        if (this.#state.generation !== generation) return;
        this.#work += SEARCH_WORK;
        if (found === undefined) continue;
        await this.#serve(found.batch, found.watchers, generation, false);
        // Their queue was full, or writes have arrived meanwhile.
        for (const watcher of found.watchers) if (watcher.state === "lagging") unsearched.add(watcher);
      }
      if (this.#work >= SLICE_WORK) await this.#pause();
      if (this.#state.generation !== generation) return;
    }
  }

  /** Searches once for all unsearched watchers of the same range as `first`. */
  async #search(first: Watcher): Promise<Found | undefined> {
    const { source, notified, generation } = this.#state;
    const { start, end, stream, bucket } = first;
    const watchers: Watcher[] = [];
    for (const watcher of bucket?.items ?? [first]) {
      if (!this.#watchers.unsearched.delete(watcher) || watcher.next < source.compactRevision) continue;
      // Events that do not fit in the queue would be read again whenever the stream resumes.
      if (watcher.stream.full || watcher.stream.stalled.size > 0) this.#watchers.stall(watcher);
      else watchers.push(watcher);
    }
    if (watchers.length === 0) return undefined;
    const from = watchers.reduce((oldest, { next }) => Math.min(oldest, next), notified);
    const bytesMax = Math.min(SMALL_READ.bytesMax, this.#options.revisionBytesMax ?? Number.POSITIVE_INFINITY);
    try {
      const events = await source.sparseHistory(from, notified, { start, end, eventsMax: this.#options.catchUpRevisionsMax, bytesMax });
      if (events === undefined) return undefined;
      stream.onHistoryRead(events.length);
      return { watchers, batch: new HistoryBatch(atOnce(watchEventsOf(events)), from, notified + 1) };
    } catch (error) {
      // The store was closed, as in `#read`.
      if (this.#state.generation !== generation) return undefined;
      throw error;
    }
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
      await this.#serve(batch, this.#watchers.lagging, generation, false);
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

  /** Serves those of `candidates` whose next revision is in the batch. */
  async #serve(batch: HistoryBatch, candidates: Iterable<Watcher>, generation: number, recent: boolean): Promise<void> {
    const waiting: Watcher[] = [];
    for (const watcher of candidates) if (batch.covers(watcher)) waiting.push(watcher);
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
      this.#work += 1 + matching.length;
      if (this.#work >= SLICE_WORK) {
        await this.#pause();
        if (this.#state.generation !== generation || (recent && batch.next <= this.#state.notified)) return;
      }
    }
    this.#flush();
  }

  #pause(): Promise<void> {
    this.#work = 0;
    this.#flush();
    return this.#options.yieldNow();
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
    this.#watchers.unsearched.delete(watcher);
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
