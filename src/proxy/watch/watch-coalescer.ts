/**
 * Watch coalescing: all client watchers of the same range and token share one upstream watch,
 * whichever streams they are on.
 *
 * Invariant: a watcher gets events only from an upstream watch with its own token, because only the
 * cluster knows when that token's user loses its permission.
 */

import { type CompactedError, isRpcError } from "../../api/index.ts";
import { bytesOfKey, type KeyString } from "../../base/bytes/bytes.ts";
import { OPEN_END } from "../../base/bytes/range-end.ts";
import type { Timer } from "../../base/clock.ts";
import { TextMap } from "../../base/collections/text-map.ts";
import type { EtcdError } from "../../base/errors.ts";
import type { WatchStream } from "../../watch/stream.ts";
import type { Watcher } from "../../watch/watcher.ts";
import type { Namespace } from "../namespace.ts";
import type { Upstream } from "../upstream.ts";
import { Broadcast, type BroadcastOwner, type WatchOpener } from "./broadcast.ts";
import { type OpenBroadcast, SharedRange } from "./shared-range.ts";

/** The client stream that owns a watcher. */
export interface WatcherOwner {
  readonly token: string | undefined;
  /** Called when a broadcast advances, while this owner is waiting for progress. */
  onMoved(): void;
  /** Called when the cluster no longer serves this owner's watchers. */
  fail(error: EtcdError): void;
}

interface Place {
  readonly owner: WatcherOwner;
  range: SharedRange;
  /** Undefined while the watcher is stalled because its stream is full. */
  broadcast: Broadcast | undefined;
}

/**
 * The interval of progress requests for broadcasts that are catching up. Without further events,
 * nothing else would show that they have caught up.
 */
const PROGRESS_INTERVAL_MS = 500;
const NO_END = new Uint8Array(0);
const OPEN = new Uint8Array(1);

/** The part of the upstream that watches need. */
export interface WatchedCluster extends Pick<Upstream, "clock"> {
  watches(token: string | undefined): WatchOpener;
}

export class WatchCoalescer {
  readonly #upstream: WatchedCluster;
  readonly #namespace: Namespace;
  readonly #onShared: BroadcastOwner["onShared"];
  readonly #ranges = new TextMap<string, SharedRange>();
  readonly #places = new Map<Watcher, Place>();
  /** Watches with the same token share one upstream stream. */
  readonly #hubs = new Map<string | undefined, { readonly hub: WatchOpener; uses: number }>();
  /** Streams that are waiting for the response to a progress request. */
  readonly awaitingProgress = new Set<WatcherOwner>();
  #readable: WatchStream[] = [];
  #progressTimer: Timer | undefined;

  /** `onShared` is called for each response with events. */
  constructor(upstream: WatchedCluster, namespace: Namespace, onShared: BroadcastOwner["onShared"]) {
    this.#upstream = upstream;
    this.#namespace = namespace;
    this.#onShared = onShared;
  }

  /** The number of watchers that share another's upstream watch and so cost the cluster nothing. */
  get coalesced(): number {
    const shared = [...this.#ranges.values()].flatMap(({ broadcasts }) => broadcasts.map(({ watchers }) => watchers.size));
    return shared.reduce((sum, watchers) => sum + Math.max(0, watchers - 1), 0);
  }

  /** Returns the shared range for a watcher's start and end, creating it if necessary. */
  range(start: KeyString, end: KeyString | undefined, token: string | undefined): SharedRange {
    const id = JSON.stringify([start, end, token]);
    const known = this.#ranges.get(id);
    if (known !== undefined) return known;
    const range = new SharedRange(this.#opener(start, end, token), () => {
      if (this.#ranges.get(id) === range) this.#ranges.delete(id);
    });
    this.#ranges.set(id, range);
    return range;
  }

  add(watcher: Watcher, owner: WatcherOwner): void {
    const place: Place = { owner, range: this.range(watcher.start, watcher.end, owner.token), broadcast: undefined };
    this.#places.set(watcher, place);
    this.#serve(watcher, place);
  }

  remove(watcher: Watcher): void {
    const place = this.#places.get(watcher);
    if (place === undefined) return;
    this.#places.delete(watcher);
    if (watcher.state !== "synced") watcher.stream.unsynced -= 1;
    watcher.stream.stalled.delete(watcher);
    if (place.broadcast !== undefined) place.range.remove(watcher, place.broadcast);
  }

  /** Resumes the stalled watchers of a stream whose queue has been drained. */
  resume(stream: WatchStream): void {
    const stalled = [...stream.stalled];
    stream.stalled.clear();
    for (const watcher of stalled) {
      const place = this.#places.get(watcher);
      if (place === undefined) continue;
      watcher.state = "synced";
      stream.unsynced -= 1;
      this.#serve(watcher, place);
    }
  }

  /** The broadcast that serves a watcher; undefined while the watcher is stalled. */
  broadcastOf(watcher: Watcher): Broadcast | undefined {
    return this.#places.get(watcher)?.broadcast;
  }

  /** Marks a stream as readable. Its owner is notified at the next {@link flush}. */
  readable(stream: WatchStream): void {
    this.#readable.push(stream);
  }

  flush(): void {
    while (this.#readable.length > 0) for (const stream of this.#readable.splice(0)) stream.tell();
  }

  close(): void {
    this.#progressTimer?.cancel();
  }

  #serve(watcher: Watcher, place: Place): void {
    // Look the range up again, since it is dropped when its last watcher leaves.
    place.range = this.range(watcher.start, watcher.end, place.owner.token);
    place.broadcast = place.range.add(watcher);
    if (!place.broadcast.live) this.#scheduleProgressRequest();
  }

  #opener(start: KeyString, end: KeyString | undefined, token: string | undefined): OpenBroadcast {
    const rangeEnd = end === undefined ? NO_END : end === OPEN_END ? OPEN : bytesOfKey(end);
    const keys = this.#namespace.range(bytesOfKey(start), rangeEnd);
    return (range, from) => {
      const owner: BroadcastOwner = {
        onLive: (broadcast) => {
          range.onLive(broadcast);
          this.#moved(range);
        },
        onMoved: () => this.#moved(range),
        onFull: (watcher) => this.#stall(watcher),
        onEnd: (broadcast, error) => this.#ended(range, broadcast, error),
        onShared: this.#onShared,
      };
      const hub = this.#useHub(token);
      return new Broadcast({ hub, token, range: keys, start: from, owner, onClosed: () => this.#leaveHub(token) });
    };
  }

  #useHub(token: string | undefined): WatchOpener {
    let used = this.#hubs.get(token);
    if (used === undefined) {
      used = { hub: this.#upstream.watches(token), uses: 0 };
      this.#hubs.set(token, used);
    }
    used.uses += 1;
    return used.hub;
  }

  #leaveHub(token: string | undefined): void {
    const used = this.#hubs.get(token);
    if (used === undefined) return;
    used.uses -= 1;
    if (used.uses === 0) this.#hubs.delete(token);
  }

  #moved(range: SharedRange): void {
    range.join((watcher, to) => {
      const place = this.#places.get(watcher);
      if (place !== undefined) place.broadcast = to;
    });
    for (const owner of this.awaitingProgress) owner.onMoved();
    this.flush();
  }

  /**
   * Backpressure: detaches a watcher whose stream is full, so that it does not hold up the others.
   * It catches up on a separate upstream watch once the client reads again.
   */
  #stall(watcher: Watcher): void {
    const place = this.#places.get(watcher);
    if (place?.broadcast === undefined) return;
    watcher.state = "stalled";
    watcher.stream.unsynced += 1;
    watcher.stream.stalled.add(watcher);
    const { broadcast } = place;
    place.broadcast = undefined;
    place.range.remove(watcher, broadcast);
  }

  #ended(range: SharedRange, broadcast: Broadcast, error: EtcdError): void {
    range.ended(broadcast, error);
    const compacted = isRpcError(error, "compacted") ? (error as CompactedError).compacted : undefined;
    const watchers = [...broadcast.watchers];
    broadcast.watchers.clear();
    for (const watcher of watchers) {
      const place = this.#places.get(watcher);
      if (place === undefined) continue;
      place.broadcast = undefined;
      watcher.next = Math.max(watcher.next, broadcast.through + 1);
      if (compacted !== undefined && watcher.next < compacted) this.#compacted(watcher, compacted);
      else if (compacted !== undefined) this.#serve(watcher, place);
      else if (isRpcError(error, "permission-denied") || isRpcError(error, "user-empty")) watcher.stream.revoke(watcher, error);
      else place.owner.fail(error);
    }
    this.#moved(range);
  }

  #compacted(watcher: Watcher, compactRevision: number): void {
    this.#places.delete(watcher);
    watcher.state = "compacted";
    watcher.stream.unsynced += 1;
    watcher.stream.pushCompacted(watcher, compactRevision);
  }

  #scheduleProgressRequest(): void {
    this.#progressTimer ??= this.#upstream.clock.timer(PROGRESS_INTERVAL_MS, () => {
      this.#progressTimer = undefined;
      const catchingUp = [...this.#ranges.values()].flatMap(({ hasBehind, broadcasts }) => (hasBehind ? broadcasts : []));
      if (catchingUp.length === 0) return;
      this.#requestProgress(catchingUp);
      this.#scheduleProgressRequest();
    });
  }

  /** Requests progress for these broadcasts, with one request per upstream stream. */
  #requestProgress(broadcasts: readonly Broadcast[]): void {
    const requested = new Set<string | undefined>();
    for (const broadcast of broadcasts) {
      if (requested.has(broadcast.token)) continue;
      requested.add(broadcast.token);
      broadcast.requestProgress();
    }
  }

  requestProgress(owner: WatcherOwner, broadcasts: readonly Broadcast[]): void {
    this.awaitingProgress.add(owner);
    this.#requestProgress(broadcasts);
  }
}
