/** The store's interface types. The class is in `store.ts`. */
import type { KeyValue } from "../api/index.ts";
import type { CancelSignal } from "../base/async/slicer.ts";
import type { KeyString } from "../base/bytes/bytes.ts";
import type { EtcdError } from "../base/errors.ts";
import type { LeaseId, Revision } from "../base/ids.ts";
import type { Backend, BackendBatch } from "../storage/backend/backend.ts";
import type { MemoryMeter } from "./answer-budget.ts";
import type { RevisionPosition } from "./rows/revision.ts";
import type { SavedIndex } from "./saved-index.ts";

/** One change, as watchers need it. */
export interface MvccEvent {
  readonly type: "put" | "delete";
  readonly key: KeyString;
  /**
   * The key-value that was put. For a delete, only key and modRevision. May be built on first use,
   * so read it only when needed.
   */
  readonly kv: KeyValue;
  /**
   * The position of the key-value visible at `kv.modRevision - 1`. Undefined for a creation, or if
   * that revision is compacted. Two changes of a key in one revision have the same `previous`.
   */
  readonly previous: RevisionPosition | undefined;
}

/** A change as the applier sees it. */
export interface ExecutedEvent extends MvccEvent {
  /** The lease of a put. NO_LEASE if it has none, and for a delete. */
  readonly lease: bigint;
}

/** What the applier knows about leases while executing. */
export interface LeaseView {
  exists(id: LeaseId): boolean;
  /** NO_LEASE when the key has none. */
  leaseOf(key: KeyString): LeaseId;
}

/** The changes of a long request, in order. The events are rebuilt on each iteration. */
export interface ManyEvents extends Iterable<ExecutedEvent> {
  readonly length: number;
  /** The events of single-key operations. There is at most one per operation. */
  readonly single: Iterable<ExecutedEvent>;
  /** The keys deleted in bulk. A later operation may have put some of them again. */
  readonly deletedKeys: Iterable<KeyString>;
}

/** A request that was executed in slices but is not yet visible to reads. */
export interface Prepared<Response> {
  /** Its rows, to be written as a whole with its position in the log; more can be added. */
  readonly batch: BackendBatch;
  /** Makes its revision the store's current one. */
  commit(): {
    readonly response: Response;
    /**
     * The error for the client if the response was too large. The changes are applied regardless.
     */
    readonly refusal: EtcdError | undefined;
    readonly events: ManyEvents;
    readonly revision: Revision;
  };
}

export interface PrepareOptions extends ReadOptions {
  /** False if no client waits for the response. Its reads are then skipped. */
  readonly isAnswered: boolean;
}

/**
 * Result of executing one request. Responses carry no cluster/member/term: the service adds them.
 */
export interface WriteOutcome<Response> {
  readonly response: Response;
  /**
   * In execution order; empty when nothing changed (then no revision was consumed). All have
   * revision `revision`.
   */
  readonly events: readonly ExecutedEvent[];
  readonly revision: Revision;
}

export interface ReadOptions {
  /** Ends a long read at its next slice; it then fails with the signal's reason. */
  readonly signal?: CancelSignal | undefined;
  readonly meter?: MemoryMeter | undefined;
  /** Resolves when the read may run its next slice. Default: the store's. */
  readonly nextSlice?: (() => Promise<void>) | undefined;
}

export interface CursorOptions extends ReadOptions {
  /** The response is sent piece by piece, so only gRPC limits its size. */
  readonly isStreamed?: boolean | undefined;
  /** The number of keys in the range, if the caller knows it. */
  readonly count?: number | undefined;
}

export type Attachment = readonly [KeyString, LeaseId];

export interface MvccOptions {
  /** Approximate size limit of one response. Default: the gRPC message limit. */
  readonly answerBytesMax?: number | undefined;
  /** The size of a `RangeCursor`'s pieces. Default: 256 KiB. */
  readonly pieceBytes?: number | undefined;
  readonly backend: Backend;
  /** Bytes of recently used values kept in memory. */
  readonly cacheBytesMax: number;
  /** Bytes of the newest pairs kept in wire form; default: as many as of values. */
  readonly rangeCacheBytesMax?: number | undefined;
  /** A write request has read a row that was not prefetched, and may have waited for the disk. */
  readonly onBlockingRead?: (() => void) | undefined;
  /** Resolves in a later event-loop iteration. Long scans use it to yield. */
  readonly yieldNow: () => Promise<void>;
  /** Like `yieldNow`, for work that no write waits for. Default: `yieldNow`. */
  readonly nextBackgroundSlice?: (() => Promise<void>) | undefined;
  /** Milliseconds, monotonic; to cut slices by time. */
  readonly nowMs: () => number;
  /** The index as it was saved, of this very store; without it every row is read. */
  readonly saved?: SavedIndex | undefined;
  /** While opening: rows read so far. */
  readonly onProgress?: ((rowsRead: number) => void) | undefined;
  /**
   * After opening: every live key that has a lease, in no order, for the lessor. The sequence can
   * be read once, and frees its memory as it goes.
   */
  readonly onAttachments?: ((attachments: Iterable<Attachment>) => void) | undefined;
  /** While opening: the links of the server's batches that a saved index does not cover. */
  readonly onLink?: ((key: Uint8Array, value: Uint8Array) => void) | undefined;
  /** While opening: the keys of all links, in order. */
  readonly onLinkKey?: ((key: Uint8Array) => void) | undefined;
  /**
   * At the end of a compaction: deletes up to `max` links that are no longer needed. False if more
   * are left.
   */
  readonly removeLinks?: ((batch: BackendBatch, revision: Revision, max: number) => boolean) | undefined;
  /** A compaction of a store up to this size also computes its hash. Default: 64 MiB. */
  readonly hashedBytesMax?: number | undefined;
}
