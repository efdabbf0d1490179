/**
 * The watch hub. The applier notifies each revision once. Synced watchers get its events
 * synchronously. Other watchers, which started in the past or have a slow client, catch up from the
 * store in batches.
 *
 * Backpressure: each stream's queue is limited to `streamBytesMax` (backpressure.ts has the steps).
 * Each watcher tracks the exact revision that it needs next, so no event is skipped when a queue is
 * full or a snapshot replaces the store. If compaction overtakes a watcher, the watcher is
 * cancelled and the client is notified.
 *
 * The rules follow etcd's server/storage/mvcc/watchable_store.go, with three differences: queues
 * are bounded in bytes per stream, catch-up is fair between watchers at different revisions, and
 * all responses of a stream share one queue.
 */
import type { KeyValue, ResponseHeader } from "../api/index.ts";
import { assert } from "../base/assert.ts";
import { inSteps, STEP_ITEMS, type Steps } from "../base/async/steps.ts";
import { EtcdError } from "../base/errors.ts";
import type { Revision } from "../base/ids.ts";
import type { ManyEvents, MvccEvent } from "../mvcc/index.ts";
import { type Portion, portionOf } from "./backpressure.ts";
import { HistoryBatch, previousMissing, RecentRevisions } from "./catch-up.ts";
import { CatchUpThrottle } from "./catch-up-throttle.ts";
import { DeliveryQueue } from "./delivery-queue.ts";
import type { WatchHubInterface, WatchHubOptions, WatchSource } from "./hub.contract.ts";
import { type Bucket, WatchIndex } from "./interval-tree.ts";
import { headerOf } from "./progress.ts";
import { type Selection, Selections } from "./selection.ts";
import { type StreamHost, WatchStream } from "./stream.ts";
import { Taps } from "./taps.ts";
import { type SharedEvent, WatchEvent } from "./watch-event.ts";
import { type Watcher, WatchOption } from "./watcher.ts";

/** Reads of the store in one call of `catchUp`. */
const READS_PER_ROUND = 16;
/** A throttled read takes about a millisecond, and counts as a fraction of a read. */
const THROTTLED = { revisionsMax: 100, bytesMax: 128 * 1024, reads: 1 / 16 };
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
 * The byte limit of the cache of recent revisions, which also holds at most `catchUpRevisionsMax`.
 */
const RECENT_BYTES = 8 * 1024 * 1024;
/**
 * The number of revisions cached while no watcher lags. Every garbage collection copies them, which
 * delays all requests.
 */
const RECENT_REVISIONS_CALM = 64;
/**
 * The work between two yields during catch-up: events delivered plus watchers visited, about 2 ms.
 */
const SLICE_WORK = 2000;
/**
 * Up to this many previous key-values are looked up synchronously. More are read in an asynchronous
 * batch.
 */
const PREVIOUS_NOW_MAX = 32;
/** The heap that a watcher takes in the index and its stream, besides its keys. */
const WATCHER_BYTES = 700;

export class WatchHub implements WatchHubInterface {
  readonly taps: Taps;
  readonly #throttle = new CatchUpThrottle();
  readonly #options: WatchHubOptions;
  #source: WatchSource;
  readonly #streams = new Set<WatchStream>();
  /** All watchers but the compacted ones. */
  readonly #index = new WatchIndex<Watcher>();
  /** The lagging watchers, in the order in which they will be served. */
  readonly #lagging = new Set<Watcher>();
  #stalledCount = 0;
  /** The memory of the watchers in `#index`. */
  #watcherBytes = 0;
  /** All revisions up to here were notified. Invariant: at most the source's revision. */
  #notified: Revision;
  readonly #recent: RecentRevisions;
  readonly #host: StreamHost;
  #readableStreams: WatchStream[] = [];
  #catchingUp: Promise<void> | undefined;
  /** Incremented when the source is replaced, so that reads from the old source are discarded. */
  #generation = 0;
  #pendingEvents = 0;
  #eventsTotal = 0;
  #closed = false;
  readonly #deliveries = new DeliveryQueue();
  #isHandingOut = false;
  /** Streams that requested progress while a revision was being delivered. */
  readonly #progressAsked = new Set<WatchStream>();
  /** Emptied and reused by each notification. */
  readonly #buckets: Bucket<Watcher>[] = [];

  constructor(options: WatchHubOptions) {
    assert(options.streamBytesMax > 0 && options.fragmentBytes > 0 && options.catchUpRevisionsMax > 0, "a watch hub limit is not positive");
    this.#options = options;
    this.#source = options.source;
    this.#notified = options.source.revision;
    this.#recent = new RecentRevisions(options.catchUpRevisionsMax, RECENT_BYTES, this.#notified + 1);
    this.#host = this.#makeHost();
    this.taps = new Taps(this.#notified);
  }

  // -- the applier --

  notify(revision: Revision, events: readonly MvccEvent[]): void {
    if (this.#closed) return;
    this.taps.notify(revision, events);
    if (this.#deliveries.settled === undefined) {
      const more = this.#notify(revision, events);
      if (more !== undefined) this.#deliveries.extend(this.#withoutProgress(more));
    } else {
      this.#deliveries.add(() => {
        const more = this.#notify(revision, events);
        return more === undefined ? undefined : this.#withoutProgress(more);
      });
    }
  }

  notifyMany(revision: Revision, events: ManyEvents): Promise<void> {
    if (this.#closed) return Promise.resolve();
    assert(this.#deliveries.settled === undefined, "notifyMany was called during another delivery");
    this.taps.skipTo(revision);
    const done = this.#withoutProgress(this.#markLagging(revision, events));
    this.#deliveries.extend(done);
    return done;
  }

  get settled(): Promise<void> | undefined {
    return this.#deliveries.settled;
  }

  /**
   * While a revision is delivered over several event-loop iterations, some synced watchers have not
   * received `#notified` yet. A progress response would be wrong then, so progress requests are
   * deferred. Watchers that are created or catch up meanwhile get the revision from history.
   */
  async #withoutProgress(handingOut: Promise<void>): Promise<void> {
    this.#isHandingOut = true;
    await handingOut;
    this.#isHandingOut = false;
    const asked = [...this.#progressAsked];
    this.#progressAsked.clear();
    for (const stream of asked) stream.requestProgress();
  }

  /** Returns a promise if delivery takes more than one event-loop iteration. */
  #notify(revision: Revision, events: readonly MvccEvent[]): Promise<void> | undefined {
    if (this.#closed) return undefined;
    assert(revision === this.#notified + 1, "a revision was notified twice or out of order", { revision, notified: this.#notified });
    assert(events.length > 0, "a notified revision has no events", { revision });
    this.#notified = revision;
    if (this.#index.size === 0) {
      this.#recent.clear(revision + 1);
      return undefined;
    }
    const changes = events.map((event) => new WatchEvent(event));
    for (const change of changes)
      assert(change.revision === revision, "an event is not of the notified revision", { revision, event: change.revision });
    const more = this.#handOutRevision(changes, revision);
    this.#recent.push(revision, changes);
    if (this.#lagging.size + this.#stalledCount === 0) this.#recent.keepOnly(RECENT_REVISIONS_CALM);
    this.#flush();
    return more;
  }

  /**
   * Marks the affected watchers as lagging. They then read the events from the store in batches.
   */
  async #markLagging(revision: Revision, events: ManyEvents): Promise<void> {
    assert(revision === this.#notified + 1 && events.length > 0, "a revision was notified twice or out of order", { revision });
    this.#notified = revision;
    this.#recent.clear(revision + 1);
    const generation = this.#generation;
    const concerned = new Set<Bucket<Watcher>>();
    const buckets: Bucket<Watcher>[] = [];
    let work = 0;
    for (const { key } of events) {
      if (this.#index.size === 0) return;
      this.#index.collect(key, buckets);
      for (const bucket of buckets) concerned.add(bucket);
      empty(buckets);
      work += 1;
      if (work % SLICE_WORK !== 0) continue;
      await this.#options.yieldNow();
      if (this.#generation !== generation) return;
    }
    for (const bucket of concerned) {
      for (const watcher of [...bucket.items]) {
        if (watcher.state !== "synced" || watcher.next > revision) continue;
        watcher.next = revision;
        this.#lag(watcher);
        work += 1;
        if (work % SLICE_WORK !== 0) continue;
        await this.#options.yieldNow();
        if (this.#generation !== generation) return;
      }
    }
  }

  restore(source: WatchSource): void {
    assert(this.#deliveries.settled === undefined, "a snapshot was installed during a delivery");
    assert(source.revision >= this.#notified, "a snapshot is older than the last notified revision", {
      from: this.#notified,
      to: source.revision,
    });
    const everyoneHas = this.#notified;
    this.#source = source;
    this.#generation += 1;
    this.#notified = source.revision;
    this.#recent.clear(this.#notified + 1);
    this.taps.skipTo(this.#notified);
    for (const stream of this.#streams) {
      for (const watcher of stream.watchers) {
        if (watcher.state !== "synced") continue;
        if (watcher.next <= everyoneHas) watcher.next = everyoneHas + 1;
        if (watcher.next <= this.#notified) this.#lag(watcher);
      }
    }
    this.#flush();
  }

  // -- streams --

  /**
   * The hub calls `onReadable` at the end of the operation that made the stream readable. It may
   * use the stream, and must not throw.
   */
  openStream(onReadable: () => void): WatchStream {
    const stream = new WatchStream(this.#host, onReadable);
    if (this.#closed) stream.close();
    else this.#streams.add(stream);
    return stream;
  }

  get stats(): WatchHubInterface["stats"] {
    return {
      streams: this.#streams.size,
      watchers: this.#index.size,
      slowWatchers: this.#lagging.size + this.#stalledCount,
      pendingEvents: this.#pendingEvents,
      eventsTotal: this.#eventsTotal,
    };
  }

  /**
   * For tests: checks that each watcher is in the set that matches its state, and that all counts
   * are right.
   */
  check(): void {
    let indexed = 0;
    let stalled = 0;
    let lagging = 0;
    for (const stream of this.#streams) {
      let unsynced = 0;
      for (const watcher of stream.watchers) {
        if (watcher.state !== "compacted") indexed += 1;
        if (watcher.state !== "synced") unsynced += 1;
        if (watcher.state === "lagging") lagging += 1;
        assert(watcher.state === "lagging" || !this.#lagging.has(watcher), "a watcher in the lagging set is not lagging");
        assert((watcher.state === "stalled") === stream.stalled.has(watcher), "a stream's stalled set does not match its watchers");
        assert(watcher.state !== "stalled" || !stream.nothingUnread, "a watcher is stalled on an empty queue");
        assert(
          (watcher.state !== "lagging" && watcher.state !== "stalled") || watcher.next <= this.#notified,
          "a lagging watcher is already up to date",
        );
      }
      assert(stream.unsynced === unsynced, "the count of unsynced watchers is wrong", { counted: stream.unsynced, are: unsynced });
      stalled += stream.stalled.size;
    }
    assert(this.#index.size === indexed && this.#lagging.size === lagging && this.#stalledCount === stalled, "a watcher count is wrong");
    assert(indexed > 0 || this.#watcherBytes === 0, "memory is counted for watchers that have ended");
    this.#index.check();
  }

  /** Closes all streams; nothing is queued any more. */
  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#generation += 1;
    for (const stream of [...this.#streams]) stream.close();
    this.#recent.clear(this.#notified + 1);
    this.#readableStreams = [];
  }

  // -- catching up --

  /** Excludes watchers whose stream is full. They resume when the stream is read. */
  get lagging(): boolean {
    return this.#lagging.size > 0;
  }

  /**
   * Concurrent calls share one round. Rejects if the store cannot be read, and the watchers keep
   * their positions.
   */
  catchUp(): Promise<void> {
    this.#catchingUp ??= this.#round().finally(() => {
      this.#catchingUp = undefined;
    });
    return this.#catchingUp;
  }

  async #round(): Promise<void> {
    const { yieldNow, pause } = this.#options;
    for (let reads = 0; reads < READS_PER_ROUND; ) {
      const generation = this.#generation;
      // Serve watchers from the cache first. They need no read and should not wait for those far
      // behind.
      if (this.#someAreRecent()) {
        await this.#serve(this.#recent.batch(), generation, true);
        if (this.#generation !== generation) return;
      }
      const head = this.#nextInTurn();
      if (head === undefined) {
        this.#throttle.onIdle();
        return;
      }
      let isThrottled = false;
      if (!this.#recent.covers(head.next)) {
        isThrottled = pause !== undefined && this.#throttle.throttles(this.#notified, this.#lagging.size);
        const batch = await this.#read(head.next, head.stream.roomBytes, isThrottled);
        if (this.#generation !== generation) return;
        if (batch !== undefined) this.#throttle.onRead(batch.next - batch.from);
        if (batch !== undefined) await this.#serve(batch, generation, false);
        if (this.#generation !== generation) return;
      }
      reads += isThrottled ? THROTTLED.reads : 1;
      await (isThrottled ? pause?.() : yieldNow());
    }
  }

  #someAreRecent(): boolean {
    for (const watcher of this.#lagging) if (this.#recent.covers(watcher.next)) return true;
    return false;
  }

  /**
   * Returns the first lagging watcher that can be served. Earlier ones are cancelled (compacted) or
   * stalled (their stream is full).
   */
  #nextInTurn(): Watcher | undefined {
    for (const watcher of this.#lagging) {
      if (watcher.next < this.#source.compactRevision) this.#cancelCompacted(watcher);
      else if (watcher.stream.full) this.#stall(watcher);
      else {
        this.#flush();
        return watcher;
      }
    }
    this.#flush();
    return undefined;
  }

  /** Reads a batch of history. Returns undefined if it is oversized or was compacted meanwhile. */
  async #read(from: Revision, roomBytes: number, isThrottled: boolean): Promise<HistoryBatch | undefined> {
    const source = this.#source;
    const generation = this.#generation;
    const upTo = this.#notified;
    try {
      const { events, next, isOversized } = await source.history(from, upTo, {
        revisionBytesMax: this.#options.watcherBytesMax,
        revisionsMax: Math.min(this.#options.catchUpRevisionsMax, isThrottled ? THROTTLED.revisionsMax : Number.POSITIVE_INFINITY),
        bytesMax: Math.min(
          isThrottled ? THROTTLED.bytesMax : HISTORY_BYTES,
          Math.max(HISTORY_BYTES_MIN, HISTORY_BYTES_PER_ROOM * roomBytes),
        ),
      });
      assert(next <= upTo + 1, "a history read went past its last revision", { next, upTo });
      if (isOversized === true && next === from) {
        if (this.#generation === generation) this.#cancelAt(from);
        return undefined;
      }
      const changes = await inSteps(watchEventsOf(events), this.#options.yieldNow);
      return this.#generation === generation ? new HistoryBatch(changes, from, next) : undefined;
    } catch (error) {
      // The store was closed because it was replaced or the hub closed, so the result is not
      // needed.
      if (this.#generation !== generation) return undefined;
      if (!EtcdError.is(error) || error.reason !== "compacted") throw error;
      // The next pass cancels the watcher with the compaction revision that made this read fail.
      assert(source.compactRevision > from, "a history read failed as compacted above the compaction revision", { from });
      return undefined;
    }
  }

  /** Serves all lagging watchers whose next revision is in the batch. */
  async #serve(batch: HistoryBatch, generation: number, recent: boolean): Promise<void> {
    const waiting: Watcher[] = [];
    for (const watcher of this.#lagging) if (batch.covers(watcher)) waiting.push(watcher);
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
      if (missing.length > PREVIOUS_NOW_MAX) {
        this.#flush();
        await this.#lookUpPrevious(missing);
        if (this.#generation !== generation) return;
        work = 0;
        // New revisions were cached during the wait. Only a fresh batch can bring a watcher up to
        // date.
        if (recent && batch.next <= this.#notified) return;
      }
      const portion = await this.#inSteps(portionOf(watcher, matching, this.#formFor(watcher), this.#options.fragmentBytes));
      if (portion === undefined) return;
      // It may have been cancelled meanwhile.
      if (watcher.state === "lagging") this.#handOutHistory(watcher, portion, batch.next);
      at += 1;
      work += 1 + matching.length;
      if (work >= SLICE_WORK) {
        this.#flush();
        await this.#options.yieldNow();
        if (this.#generation !== generation || (recent && batch.next <= this.#notified)) return;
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
    const generation = this.#generation;
    const result = inSteps(steps, this.#options.yieldNow);
    if (!(result instanceof Promise)) return result;
    return result.then((value) => (this.#generation === generation ? value : undefined));
  }

  #formFor(watcher: Watcher): (event: WatchEvent) => SharedEvent {
    return watcher.has(WatchOption.prevKv) ? this.#lookUpOne : (event) => event.plain;
  }

  /** Queues the prepared events and advances the watcher past them. */
  #handOutHistory(watcher: Watcher, { pieces, eventCount, waits }: Portion, batchNext: Revision): void {
    if (eventCount > 0) {
      watcher.stream.pushPieces(watcher, headerOf(this.#notified), pieces, eventCount);
      this.#eventsTotal += eventCount;
    }
    const next = waits ?? batchNext;
    assert(next >= watcher.next, "a watcher's next revision decreased");
    watcher.next = next;
    this.#lagging.delete(watcher);
    if (watcher.next > this.#notified) this.#sync(watcher);
    else if (eventCount === 0 && waits !== undefined && !watcher.stream.nothingUnread) this.#setAside(watcher);
    else this.#lagging.add(watcher);
  }

  async #lookUpPrevious(missing: readonly WatchEvent[]): Promise<void> {
    const generation = this.#generation;
    for (let from = 0; from < missing.length; from += STEP_ITEMS) {
      if (from > 0) await this.#options.yieldNow();
      if (this.#generation !== generation) return;
      await this.#lookUpSome(missing.slice(from, from + STEP_ITEMS));
    }
  }

  async #lookUpSome(missing: readonly WatchEvent[]): Promise<void> {
    const generation = this.#generation;
    const allowed = missing.filter((event) => this.#previousKept(event));
    const positions = allowed.map((event) => event.previousToLookUp);
    let rows: (KeyValue | undefined)[];
    try {
      rows = await this.#source.rowsAt(positions.filter((position) => position !== undefined));
    } catch (error) {
      if (this.#generation !== generation) return;
      throw error;
    }
    if (this.#generation !== generation) return;
    allowed.forEach((event, at) => {
      event.setPrevious(rows[at]);
    });
    for (const event of missing) if (event.previousToLookUp !== undefined) event.setPrevious(undefined);
  }

  #previousNow(event: WatchEvent): ReturnType<WatchSource["rowAt"]> {
    const position = event.previousToLookUp;
    return position === undefined || !this.#previousKept(event) ? undefined : this.#source.rowAt(position);
  }

  /**
   * The previous key-value is the one visible at the preceding revision, which must not be
   * compacted.
   */
  #previousKept(event: WatchEvent): boolean {
    return event.revision - 1 >= this.#source.compactRevision;
  }

  // -- delivering notified revisions --

  /** Returns a promise if there are too many watchers for one event-loop iteration. */
  #handOutRevision(events: readonly WatchEvent[], revision: Revision): Promise<void> | undefined {
    const header = headerOf(revision);
    const buckets = this.#buckets;
    if (events.length === 1) {
      this.#index.collect((events[0] as WatchEvent).key, buckets);
      const selections = new Selections(events);
      let more: Promise<void> | undefined;
      if (watchersIn(buckets) > SLICE_WORK) {
        const targets = buckets.map(({ items }): Target => [[...items], selections]);
        more = this.#handOutSlowly(targets, header);
      } else for (const { items } of buckets) this.#handOutTo(items, selections, header);
      empty(buckets);
      return more;
    }
    // All watchers of a bucket match the same events, so these are gathered per bucket, not per
    // watcher.
    const gathered = new Map<Bucket<Watcher>, WatchEvent[]>();
    for (const event of events) {
      this.#index.collect(event.key, buckets);
      for (const bucket of buckets) {
        const matching = gathered.get(bucket);
        if (matching === undefined) gathered.set(bucket, [event]);
        else matching.push(event);
      }
      empty(buckets);
    }
    if (watchersIn(gathered.keys()) > SLICE_WORK) {
      const targets = Array.from(gathered, ([{ items }, matching]): Target => [[...items], new Selections(matching)]);
      return this.#handOutSlowly(targets, header);
    }
    for (const [{ items }, matching] of gathered) this.#handOutTo(items, new Selections(matching), header);
    return undefined;
  }

  async #handOutSlowly(targets: readonly Target[], header: ResponseHeader): Promise<void> {
    const generation = this.#generation;
    for (const [watchers, selections] of targets) {
      for (let at = 0; at < watchers.length; at += SLICE_WORK) {
        // Yield before the first slice too, so that the caller first adds the revision to the
        // cache.
        await this.#options.yieldNow();
        if (this.#generation !== generation) return;
        this.#handOutTo(watchers.slice(at, at + SLICE_WORK), selections, header);
        this.#flush();
      }
    }
  }

  #handOutTo(watchers: readonly Watcher[], selections: Selections, header: ResponseHeader): void {
    for (const watcher of watchers) {
      if (watcher.state !== "synced" || watcher.next > header.revision) continue;
      const selection = selections.of(watcher) ?? selections.select(watcher, this.#lookUpOne);
      if (selection.events.length > 0) this.#handOut(watcher, header, selection);
    }
  }

  /** Returns the event with its previous key-value, which is looked up on first use. */
  readonly #lookUpOne = (event: WatchEvent): SharedEvent => event.withPrevious ?? event.setPrevious(this.#previousNow(event));

  #handOut(watcher: Watcher, header: ResponseHeader, selection: Selection): void {
    const { stream } = watcher;
    if (stream.hasRoom(selection.bytes)) {
      stream.pushEvents(watcher, header, selection);
      this.#eventsTotal += selection.events.length;
      return;
    }
    // Backpressure: the client is slow. The watcher later reads this revision and the following
    // ones from the store, so nothing is lost.
    watcher.next = header.revision;
    stream.unsynced += 1;
    this.#setAside(watcher);
  }

  // -- watcher states --

  #lag(watcher: Watcher): void {
    const idle = this.#lagging.size === 0;
    watcher.state = "lagging";
    watcher.stream.unsynced += 1;
    this.#lagging.add(watcher);
    if (idle) this.#options.onLagging?.();
  }

  #sync(watcher: Watcher): void {
    watcher.state = "synced";
    watcher.stream.unsynced -= 1;
  }

  #stall(watcher: Watcher): void {
    this.#lagging.delete(watcher);
    this.#setAside(watcher);
  }

  #setAside(watcher: Watcher): void {
    watcher.state = "stalled";
    watcher.stream.stalled.add(watcher);
    this.#stalledCount += 1;
  }

  /**
   * A revision is delivered as a whole, and this one does not fit into memory. Its watchers would end
   * the process each time they resume. "Compacted" is the response that makes clients list again.
   */
  #cancelAt(revision: Revision): void {
    for (const watcher of this.#lagging) if (watcher.next === revision) this.#cancelCompacted(watcher, revision + 1);
    this.#flush();
  }

  #cancelCompacted(watcher: Watcher, compactRevision = this.#source.compactRevision): void {
    this.#lagging.delete(watcher);
    this.#index.remove(watcher);
    this.#watcherBytes -= bytesOf(watcher);
    watcher.state = "compacted";
    watcher.stream.pushCompacted(watcher, compactRevision);
  }

  #makeHost(): StreamHost {
    const { streamBytesMax, fragmentBytes, watchersPerStreamMax } = this.#options;
    return {
      streamBytesMax,
      fragmentBytes,
      watchersPerStreamMax,
      isFull: () => this.#watcherBytes >= (this.#options.watcherBytesMax ?? Number.POSITIVE_INFINITY),
      notified: () => this.#notified,
      isHandingOut: () => this.#isHandingOut,
      askLater: (stream) => this.#progressAsked.add(stream),
      current: () => this.#source.revision,
      add: (watcher) => {
        this.#index.add(watcher, watcher.start, watcher.end);
        this.#watcherBytes += bytesOf(watcher);
        if (watcher.next < this.#source.compactRevision) {
          watcher.stream.unsynced += 1;
          this.#cancelCompacted(watcher);
        } else if (watcher.next <= this.#notified) this.#lag(watcher);
      },
      remove: (watcher) => {
        this.#index.remove(watcher);
        if (watcher.state !== "compacted") this.#watcherBytes -= bytesOf(watcher);
        if (watcher.state !== "synced") watcher.stream.unsynced -= 1;
        this.#lagging.delete(watcher);
        if (watcher.stream.stalled.delete(watcher)) this.#stalledCount -= 1;
      },
      resume: (stream) => {
        const idle = this.#lagging.size === 0;
        for (const watcher of stream.stalled) {
          watcher.state = "lagging";
          this.#lagging.add(watcher);
        }
        this.#stalledCount -= stream.stalled.size;
        stream.stalled.clear();
        if (idle && this.#lagging.size > 0) this.#options.onLagging?.();
      },
      readable: (stream) => this.#readableStreams.push(stream),
      flush: () => this.#flush(),
      countPending: (events) => {
        this.#pendingEvents += events;
      },
      closed: (stream) => {
        this.#streams.delete(stream);
        this.#progressAsked.delete(stream);
      },
    };
  }

  /**
   * Notifies the owners of streams that became readable. Call it last, because they may re-enter
   * the hub with requests.
   */
  #flush(): void {
    while (this.#readableStreams.length > 0) {
      const streams = this.#readableStreams;
      this.#readableStreams = [];
      for (const stream of streams) stream.tell();
    }
  }
}

function bytesOf({ start, end }: Watcher): number {
  return WATCHER_BYTES + start.length + (end?.length ?? 0);
}

function* watchEventsOf(events: readonly MvccEvent[]): Steps<WatchEvent[]> {
  const changes: WatchEvent[] = [];
  for (const event of events) {
    changes.push(new WatchEvent(event));
    if (changes.length % STEP_ITEMS === 0) yield;
  }
  return changes;
}

/**
 * Watchers and the events for them. The list is a copy, because watchers come and go during
 * delivery.
 */
type Target = readonly [Watcher[], Selections];

function watchersIn(buckets: Iterable<Bucket<Watcher>>): number {
  let watchers = 0;
  for (const { items } of buckets) watchers += items.length;
  return watchers;
}

/** For short lists this is faster than setting `length`, which calls into the V8 runtime. */
function empty(list: unknown[]): void {
  while (list.length > 0) list.pop();
}
