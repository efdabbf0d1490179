/**
 * The interface of the watch hub, implemented in `hub.ts`. Each member has one hub. The applier
 * feeds it, and the transports read its streams.
 */

import type { WatchCreateRequest, WatchResponsePart } from "../api/index.ts";
import type { PoolAccount } from "../base/async/byte-pool.contract.ts";
import type { EtcdError } from "../base/errors.ts";
import type { Revision } from "../base/ids.ts";
import type { ManyEvents, MvccEvent, MvccStoreInterface } from "../mvcc/index.ts";
import type { BatchingThreshold } from "./batching-threshold.ts";

export type WatchSource = Pick<
  MvccStoreInterface,
  "revision" | "compactRevision" | "history" | "sparseHistory" | "viewRevision" | "bytesAt" | "rowNow" | "rowsAt" | "pin"
>;

/** The state that a hub shares with its parts. */
export interface HubState {
  source: WatchSource;
  /** Incremented when the source is replaced, so that reads from the old source are discarded. */
  generation: number;
  /** All revisions up to here were notified. Invariant: at most the source's revision. */
  notified: Revision;
  eventsTotal: number;
}

export interface WatchHubOptions {
  readonly source: WatchSource;
  /**
   * The backpressure limit: the bytes of unread events that one stream may queue. Above it, the
   * stream's watchers later catch up from the store, so no event is lost.
   */
  readonly streamBytesMax: number;
  /** Responses larger than this are split for watchers that requested fragments. */
  readonly fragmentBytes: number;
  /** Distinct revisions per catch-up response: 1000. */
  readonly catchUpRevisionsMax: number;
  /** The cache of recent revisions, which also holds at most `catchUpRevisionsMax`. Default: 8 MiB. */
  readonly recentEventsBytesMax?: number | undefined;
  readonly watchersPerStreamMax: number;
  /** The memory for all watchers, without their events. Default: no limit. */
  readonly watcherBytesMax?: number | undefined;
  /**
   * A revision whose events, or their previous values, take more memory than this is streamed from
   * the store. Default: no limit.
   */
  readonly revisionBytesMax?: number | undefined;
  /** Without it, a watcher's unread revisions always share a response. */
  readonly batching?: Pick<BatchingThreshold, "shouldBatch"> | undefined;
  /** Resolves in a later event-loop iteration. */
  readonly yieldNow: () => Promise<void>;
  /** Like `yieldNow`, for work that the applier does not wait for. Default: `yieldNow`. */
  readonly nextCatchUpSlice?: (() => Promise<void>) | undefined;
  /**
   * Called from inside the hub when `lagging` becomes true. It must schedule `catchUp`, not call
   * it.
   */
  readonly onLagging?: () => void;
  /** Resolves after a second. Without it, a compaction waits indefinitely for a slow client. */
  readonly second?: (() => Promise<void>) | undefined;
  /** The store could not be read outside `catchUp`. */
  readonly onFailure?: (error: unknown) => void;
}

export interface WatchStreamOptions {
  /** Counts the unread responses, and limits them while it is in demand. */
  readonly pool?: PoolAccount | undefined;
  /** Receives the number of events that were read from the store for it, matching or not. */
  readonly onHistoryRead?: ((events: number) => void) | undefined;
  /** True if it sends the parts of a response as they come. Otherwise they are joined for it. */
  readonly takesParts?: boolean | undefined;
  /**
   * For an owner that holds a revision's events as objects, even in fragments: a watcher whose
   * events take more memory is canceled as compacted. Default: no limit.
   */
  readonly objectBytesMax?: number | undefined;
}

export interface WatchHubInterface {
  /**
   * Reports all events of one applied revision. Synchronous and cheap: each event is encoded once
   * for all watchers.
   */
  notify(revision: Revision, events: readonly MvccEvent[]): void;
  /**
   * Like `notify`, for a revision with many events, which watchers then read from the store. Call
   * it only while `settled` is undefined, so that revisions stay in order. Resolves when `settled`
   * does.
   */
  notifyMany(revision: Revision, events: ManyEvents): Promise<void>;
  /**
   * Undefined when every watcher has received all notified revisions or is waiting to catch up.
   * Otherwise a revision is still being delivered to many watchers, and new notifications are
   * queued. The caller bounds that queue by awaiting this promise.
   */
  readonly settled: Promise<void> | undefined;
  openStream(onReadable: () => void, options?: WatchStreamOptions): WatchStreamInterface;
  /**
   * Switches to the store of an installed snapshot. Each watcher continues at its exact position,
   * or is cancelled as compacted.
   */
  restore(source: WatchSource): void;
  /**
   * Runs one bounded round of catch-up. The driver calls it while `lagging` is true, and pauses
   * between calls.
   */
  catchUp(): Promise<void>;
  /** True when some watcher has to be served from the store. */
  readonly lagging: boolean;
  /** Counters for the metrics. */
  readonly stats: {
    readonly streams: number;
    readonly watchers: number;
    readonly slowWatchers: number;
    readonly pendingEvents: number;
    readonly eventsTotal: number;
  };
  close(): void;
}

/**
 * A response's header has only `revision` (0 where docs/reference/semantics.md says so). The
 * service replaces it with a header that has the ids and the term. Headers, event lists and events
 * are shared between responses and must not be modified.
 */
export interface WatchStreamInterface {
  /**
   * The response arrives through `take`, before any event of that watcher. A rejection has watchId
   * -1 and both `created` and `canceled` set.
   */
  create(request: WatchCreateRequest): void;
  /** Unknown ids are ignored. */
  cancel(watchId: bigint): void;
  /** Queues a rejection that was decided outside the hub, such as a denied permission. */
  refuse(error: EtcdError): void;
  /** Queues a progress response with watchId -1, or drops the request. */
  requestProgress(): void;
  /**
   * Periodic progress for watchers created with progressNotify that had no events since the last
   * call.
   */
  notifyProgress(): void;
  /**
   * Backpressure on requests: true while so many control responses are unread that the owner should
   * stop reading requests.
   */
  readonly congested: boolean;
  /**
   * Returns queued responses up to about `bytesMax`, and at least one if there is any. If it
   * returns [], `onReadable` is called once when a response is available. A piece of a large
   * revision comes alone. @throws EtcdError if the stream cannot continue. The owner must close it.
   */
  take(bytesMax: number): WatchResponsePart[];
  readonly watcherCount: number;
  close(): void;
}
