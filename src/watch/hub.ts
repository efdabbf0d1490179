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
import type { ResponseHeader } from "../api/index.ts";
import { assert } from "../base/assert.ts";
import { atOnce } from "../base/async/steps.ts";
import type { Revision } from "../base/ids.ts";
import type { ManyEvents, MvccEvent } from "../mvcc/index.ts";
import { Backlogs } from "./backlogs.ts";
import { RecentRevisions } from "./catch-up.ts";
import { CatchUpRounds, SLICE_WORK } from "./catch-up-rounds.ts";
import { DeliveryQueue } from "./delivery-queue.ts";
import type { HubState, WatchHubInterface, WatchHubOptions, WatchSource, WatchStreamOptions } from "./hub.contract.ts";
import type { Bucket } from "./interval-tree.ts";
import { LargeRevisions } from "./large-revisions.ts";
import { PreviousValues } from "./previous-values.ts";
import { headerOf } from "./progress.ts";
import { type Selection, Selections } from "./selection.ts";
import { type StreamHost, WatchStream } from "./stream.ts";
import { WatchEvent } from "./watch-event.ts";
import { type Watcher, WatchOption } from "./watcher.ts";
import { WatcherSet } from "./watcher-set.ts";

const RECENT_EVENTS_BYTES_MAX = 8 * 1024 * 1024;
/**
 * The number of revisions cached while no watcher lags. Every garbage collection copies them, which
 * delays all requests.
 */
const RECENT_REVISIONS_CALM = 64;

export class WatchHub implements WatchHubInterface {
  readonly #options: WatchHubOptions;
  readonly #state: HubState;
  readonly #watchers: WatcherSet;
  readonly #previous: PreviousValues;
  readonly #large: LargeRevisions;
  readonly #rounds: CatchUpRounds;
  readonly #streams = new Set<WatchStream>();
  readonly #recent: RecentRevisions;
  readonly #host: StreamHost;
  #readableStreams: WatchStream[] = [];
  #catchingUp: Promise<void> | undefined;
  #pendingEvents = 0;
  #closed = false;
  readonly #deliveries = new DeliveryQueue();
  #isHandingOut = false;
  /** Streams that requested progress while a revision was being delivered. */
  readonly #progressAsked = new Set<WatchStream>();
  /** Streams whose next response has a pending event. */
  readonly #awaitingPrevious = new Set<WatchStream>();
  /** Emptied and reused by each notification. */
  readonly #buckets: Bucket<Watcher>[] = [];

  constructor(options: WatchHubOptions) {
    assert(options.streamBytesMax > 0 && options.fragmentBytes > 0 && options.catchUpRevisionsMax > 0, "a watch hub limit is not positive");
    this.#options = options;
    this.#state = { source: options.source, generation: 0, notified: options.source.revision, eventsTotal: 0 };
    this.#watchers = new WatcherSet(options.onLagging);
    const catchingUp = { ...options, yieldNow: options.nextCatchUpSlice ?? options.yieldNow };
    this.#previous = new PreviousValues(this.#state, options, () => this.#onPreviousLoaded());
    const { catchUpRevisionsMax, recentEventsBytesMax = RECENT_EVENTS_BYTES_MAX } = options;
    this.#recent = new RecentRevisions(catchUpRevisionsMax, recentEventsBytesMax, this.#state.notified + 1);
    this.#large = new LargeRevisions(catchingUp, this.#state, this.#watchers, () => this.#flush());
    this.#rounds = new CatchUpRounds(catchingUp, {
      state: this.#state,
      watchers: this.#watchers,
      previous: this.#previous,
      recent: this.#recent,
      large: this.#large,
      flush: () => this.#flush(),
    });
    this.#host = this.#makeHost();
  }

  // -- the applier --

  notify(revision: Revision, events: readonly MvccEvent[]): void {
    if (this.#closed) return;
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
    assert(revision === this.#state.notified + 1, "a revision was notified twice or out of order", {
      revision,
      notified: this.#state.notified,
    });
    assert(events.length > 0, "a notified revision has no events", { revision });
    this.#state.notified = revision;
    if (this.#watchers.index.size === 0) {
      this.#recent.clear(revision + 1);
      return undefined;
    }
    const changes = events.map((event) => new WatchEvent(event));
    for (const change of changes)
      assert(change.revision === revision, "an event is not of the notified revision", { revision, event: change.revision });
    const more = this.#handOutRevision(changes, revision);
    this.#recent.push(revision, changes);
    if (this.#watchers.slowCount === 0) this.#recent.keepOnly(RECENT_REVISIONS_CALM);
    this.#flush();
    return more;
  }

  /**
   * Marks the affected watchers as lagging. They then read the events from the store in batches.
   */
  async #markLagging(revision: Revision, events: ManyEvents): Promise<void> {
    assert(revision === this.#state.notified + 1 && events.length > 0, "a revision was notified twice or out of order", { revision });
    this.#state.notified = revision;
    this.#recent.clear(revision + 1);
    const generation = this.#state.generation;
    const concerned = new Set<Bucket<Watcher>>();
    const buckets: Bucket<Watcher>[] = [];
    let work = 0;
    for (const { key } of events) {
      if (this.#watchers.index.size === 0) return;
      this.#watchers.index.collect(key, buckets);
      for (const bucket of buckets) concerned.add(bucket);
      empty(buckets);
      work += 1;
      if (work % SLICE_WORK !== 0) continue;
      await this.#options.yieldNow();
      if (this.#state.generation !== generation) return;
    }
    for (const bucket of concerned) {
      for (const watcher of [...bucket.items]) {
        if (watcher.state !== "synced" || watcher.next > revision) continue;
        watcher.next = revision;
        this.#watchers.lag(watcher);
        work += 1;
        if (work % SLICE_WORK !== 0) continue;
        await this.#options.yieldNow();
        if (this.#state.generation !== generation) return;
      }
    }
  }

  restore(source: WatchSource): void {
    assert(this.#deliveries.settled === undefined, "a snapshot was installed during a delivery");
    assert(source.revision >= this.#state.notified, "a snapshot is older than the last notified revision", {
      from: this.#state.notified,
      to: source.revision,
    });
    const everyoneHas = this.#state.notified;
    this.#state.source = source;
    this.#state.generation += 1;
    this.#large.giveUp();
    this.#state.notified = source.revision;
    this.#recent.clear(this.#state.notified + 1);
    for (const stream of this.#streams) {
      for (const watcher of stream.watchers) {
        if (watcher.state !== "synced") continue;
        if (watcher.next <= everyoneHas) watcher.next = everyoneHas + 1;
        if (watcher.next <= this.#state.notified) this.#watchers.lag(watcher);
      }
    }
    this.#previous.onRestored();
    this.#flush();
  }

  // -- streams --

  /**
   * The hub calls `onReadable` at the end of the operation that made the stream readable. It may
   * use the stream, and must not throw.
   */
  openStream(onReadable: () => void, options?: WatchStreamOptions): WatchStream {
    const stream = new WatchStream(this.#host, onReadable, options);
    if (this.#closed) stream.close();
    else this.#streams.add(stream);
    return stream;
  }

  get stats(): WatchHubInterface["stats"] {
    return {
      streams: this.#streams.size,
      watchers: this.#watchers.index.size,
      slowWatchers: this.#watchers.slowCount,
      pendingEvents: this.#pendingEvents,
      eventsTotal: this.#state.eventsTotal,
    };
  }

  /**
   * For tests: checks that each watcher is in the set that matches its state, and that all counts
   * are right.
   */
  check(): void {
    this.#watchers.check(this.#streams, this.#state.notified);
  }

  /** Closes all streams; nothing is queued any more. */
  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#state.generation += 1;
    this.#large.giveUp();
    this.#previous.close();
    for (const stream of [...this.#streams]) stream.close();
    this.#recent.clear(this.#state.notified + 1);
    this.#readableStreams = [];
  }

  // -- catching up --

  /** Excludes watchers whose stream is full. They resume when the stream is read. */
  get lagging(): boolean {
    return this.#watchers.lagging.size > 0;
  }

  /**
   * Concurrent calls share one round. Rejects if the store cannot be read, and the watchers keep
   * their positions.
   */
  catchUp(): Promise<void> {
    this.#catchingUp ??= this.#rounds.run().finally(() => {
      this.#catchingUp = undefined;
    });
    return this.#catchingUp;
  }

  // -- delivering notified revisions --

  /** Returns a promise if there are too many watchers for one event-loop iteration. */
  #handOutRevision(events: readonly WatchEvent[], revision: Revision): Promise<void> | undefined {
    const header = headerOf(revision);
    const buckets = this.#buckets;
    if (events.length === 1) {
      this.#watchers.index.collect((events[0] as WatchEvent).key, buckets);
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
      this.#watchers.index.collect(event.key, buckets);
      for (const bucket of buckets) {
        const matching = gathered.get(bucket);
        if (matching === undefined) gathered.set(bucket, [event]);
        else matching.push(event);
      }
      empty(buckets);
    }
    for (const [{ items }, matching] of gathered) if (matching.length > 1) this.#lagIfLarge(items, matching, revision);
    if (watchersIn(gathered.keys()) > SLICE_WORK) {
      const targets = Array.from(gathered, ([{ items }, matching]): Target => [[...items], new Selections(matching)]);
      return this.#handOutSlowly(targets, header);
    }
    for (const [{ items }, matching] of gathered) this.#handOutTo(items, new Selections(matching), header);
    return undefined;
  }

  /** Leaves watchers to catch up if the previous values that they need may have to be streamed. */
  #lagIfLarge(watchers: readonly Watcher[], events: readonly WatchEvent[], revision: Revision): void {
    const needing = watchers.filter((watcher) => watcher.has(WatchOption.prevKv) && watcher.state === "synced" && watcher.next <= revision);
    if (needing.length === 0 || atOnce(this.#previous.firstExcess(events)) === undefined) return;
    for (const watcher of needing) {
      watcher.next = revision;
      this.#watchers.lag(watcher);
    }
  }

  async #handOutSlowly(targets: readonly Target[], header: ResponseHeader): Promise<void> {
    const generation = this.#state.generation;
    for (const [watchers, selections] of targets) {
      for (let at = 0; at < watchers.length; at += SLICE_WORK) {
        // Yield before the first slice too, so that the caller first adds the revision to the
        // cache.
        await this.#options.yieldNow();
        if (this.#state.generation !== generation) return;
        this.#handOutTo(watchers.slice(at, at + SLICE_WORK), selections, header);
        this.#flush();
      }
    }
  }

  #handOutTo(watchers: readonly Watcher[], selections: Selections, header: ResponseHeader): void {
    for (const watcher of watchers) {
      if (watcher.state !== "synced" || watcher.next > header.revision) continue;
      const selection = selections.of(watcher) ?? selections.select(watcher, this.#previous.lookUp);
      if (selection.events.length > 0) this.#handOut(watcher, header, selection, selections);
    }
  }

  #handOut(watcher: Watcher, header: ResponseHeader, selection: Selection, from: Selections): void {
    const { stream } = watcher;
    if (stream.hasRoomFor(selection, from)) {
      stream.pushEvents(watcher, header, selection, from);
      this.#state.eventsTotal += selection.events.length;
      return;
    }
    // Backpressure: the client is slow. The watcher later reads this revision and the following
    // ones from the store, so nothing is lost.
    watcher.next = header.revision;
    stream.unsynced += 1;
    this.#watchers.setAside(watcher);
  }

  #onPreviousLoaded(): void {
    for (const stream of this.#awaitingPrevious) stream.wake();
    this.#awaitingPrevious.clear();
    this.#flush();
  }

  #makeHost(): StreamHost {
    const { streamBytesMax, fragmentBytes, watchersPerStreamMax, batching } = this.#options;
    return {
      streamBytesMax,
      fragmentBytes,
      watchersPerStreamMax,
      backlogs: new Backlogs(this.#state, this.#watchers),
      isFull: () => this.#watchers.bytes >= (this.#options.watcherBytesMax ?? Number.POSITIVE_INFINITY),
      shouldBatch: (revision) => batching?.shouldBatch(revision) ?? true,
      notified: () => this.#state.notified,
      isHandingOut: () => this.#isHandingOut,
      askLater: (stream) => this.#progressAsked.add(stream),
      current: () => this.#state.source.revision,
      add: (watcher) => {
        this.#watchers.add(watcher);
        if (watcher.next < this.#state.source.compactRevision) {
          watcher.stream.unsynced += 1;
          this.#watchers.cancelCompacted(watcher, this.#state.source.compactRevision);
        } else if (watcher.next <= this.#state.notified) this.#watchers.lag(watcher);
      },
      remove: (watcher) => this.#watchers.remove(watcher),
      resume: (stream) => this.#watchers.resume(stream),
      awaitPrevious: (stream, events) => {
        for (const event of events) this.#previous.request(event);
        this.#awaitingPrevious.add(stream);
      },
      readable: (stream) => this.#readableStreams.push(stream),
      flush: () => this.#flush(),
      countPending: (events) => {
        this.#pendingEvents += events;
      },
      closed: (stream) => {
        this.#streams.delete(stream);
        this.#progressAsked.delete(stream);
        this.#awaitingPrevious.delete(stream);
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
