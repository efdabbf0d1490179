/**
 * One upstream watch and the client watchers that share it. Each watcher gets every event from its
 * own position onward, exactly once.
 */
import { type Event, EventType, type KeyValue } from "../../api/index.ts";
import { copyBytes, keyStringOf } from "../../base/bytes/bytes.ts";
import type { EtcdError } from "../../base/errors.ts";
import type { Revision } from "../../base/ids.ts";
import type { WatchHandle, WatchHub, WatchSink } from "../../client/watches/watch-hub.ts";
import { headerOf } from "../../watch/progress.ts";
import { Selections } from "../../watch/selection.ts";
import { WatchEvent } from "../../watch/watch-event.ts";
import type { Watcher } from "../../watch/watcher.ts";
import type { UpstreamRange } from "../namespace.ts";

/** Receives a broadcast's state changes. */
export interface BroadcastOwner {
  /** The broadcast has caught up with the current revision. */
  onLive(broadcast: Broadcast): void;
  /** The broadcast's position has advanced. */
  onMoved(): void;
  /** The watcher's stream is full. It must get these events later, starting at its position. */
  onFull(watcher: Watcher): void;
  onEnd(broadcast: Broadcast, error: EtcdError): void;
  /** One upstream response is fanned out to `watchers` watchers. The store was at `revision`. */
  onShared(watchers: number, revision: Revision): void;
}

/** Opens upstream watches. */
export type WatchOpener = Pick<WatchHub, "open">;

export interface BroadcastOptions {
  readonly hub: WatchOpener;
  readonly token: string | undefined;
  readonly range: UpstreamRange;
  /** 0 starts at the next revision. */
  readonly start: Revision;
  readonly owner: BroadcastOwner;
  /** Called exactly once when the broadcast ends, for any reason. */
  readonly onClosed: () => void;
}

export class Broadcast implements WatchSink {
  /** The token of its watchers, which the upstream watch uses. */
  readonly token: string | undefined;
  readonly watchers = new Set<Watcher>();
  /**
   * The first revision that it delivers. For a watch from now on, it is 0 until the cluster
   * confirms the creation.
   */
  start: Revision;
  /** The revision of the last delivered event. */
  last: Revision = 0;
  /** All events up to this revision have been delivered. Never less than `last`. */
  through: Revision;
  /** Whether it has caught up with the current revision. */
  live = false;
  /** The number of progress notifications received. */
  progresses = 0;
  readonly #range: UpstreamRange;
  readonly #owner: BroadcastOwner;
  readonly #onClosed: () => void;
  readonly #handle: WatchHandle;
  #isClosed = false;

  constructor({ hub, token, range, start, owner, onClosed }: BroadcastOptions) {
    this.token = token;
    this.#onClosed = onClosed;
    this.start = start;
    this.through = Math.max(0, start - 1);
    this.#range = range;
    this.#owner = owner;
    // Always request previous key-values, because a watcher that joins later may want them.
    const options = { startRevision: start, previous: true, filters: [], progressNotify: true, requireLeader: false };
    this.#handle = hub.open({ key: range.key, rangeEnd: range.rangeEnd, ...options }, this);
  }

  /** Whether a watcher whose next revision is `next` can join without missing events. */
  serves(next: Revision): boolean {
    return this.start !== 0 && this.start <= next && this.last < next;
  }

  /** Sends a progress request upstream. */
  requestProgress(): void {
    this.#handle.requestProgress();
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#handle.close();
    this.#onClosed();
  }

  onCreated(revision: Revision): void {
    if (this.live) return; // Recreated after a failover.
    if (this.start === 0) {
      this.start = revision + 1;
      this.through = revision;
    }
    if (this.start > revision) this.#isLive();
  }

  onEvents(events: readonly Event[], revision: Revision, present: Revision): void {
    const changes = events.map((event) => this.#changeOf(event));
    const first = changes[0]?.revision ?? revision;
    const header = headerOf(Math.max(revision, present));
    const all = new Selections(changes);
    this.#owner.onShared(this.watchers.size, header.revision);
    for (const watcher of this.watchers) {
      const { next, stream } = watcher;
      const selections = next <= first ? all : new Selections(changes.filter((change) => change.revision >= next));
      const selection = selections.of(watcher) ?? selections.select(watcher, (change) => change.withPrevious ?? change.plain);
      if (selection.events.length === 0) continue;
      if (stream.hasRoomFor(selection, selections)) {
        stream.pushEvents(watcher, header, selection, selections);
      } else {
        watcher.next = Math.max(next, first);
        this.#owner.onFull(watcher);
      }
    }
    this.last = revision;
    this.through = Math.max(this.through, revision);
    // If its last watcher was just removed for being full, the broadcast is closed and must not
    // attract new watchers.
    if (revision === present && !this.live && !this.#isClosed) this.#isLive();
    this.#owner.onMoved();
  }

  onProgress(revision: Revision, periodic: boolean): void {
    this.through = Math.max(this.through, revision);
    this.progresses += 1;
    if (periodic) for (const watcher of this.watchers) watcher.stream.notifyProgressOf(watcher, this.through);
    if (!this.live) this.#isLive();
    this.#owner.onMoved();
  }

  onEnd(error: EtcdError): void {
    this.#isClosed = true;
    this.#onClosed();
    this.#owner.onEnd(this, error);
  }

  #isLive(): void {
    this.live = true;
    this.#owner.onLive(this);
  }

  #changeOf({ type, kv, prevKv }: Event): WatchEvent {
    const pair = this.#own(kv as KeyValue);
    const change = new WatchEvent({
      type: type === EventType.PUT ? "put" : "delete",
      key: keyStringOf(pair.key),
      kv: pair,
      previous: undefined,
    });
    if (prevKv !== undefined) change.setPrevious(this.#own(prevKv));
    return change;
  }

  /**
   * Strips the namespace and copies the bytes, so that a small key-value does not retain the whole
   * buffer it arrived in.
   */
  #own(kv: KeyValue): KeyValue {
    return { ...kv, key: copyBytes(this.#range.shown(kv.key)), value: copyBytes(kv.value) };
  }
}
