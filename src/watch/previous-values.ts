/**
 * Looks up the previous key-values of events, for watchers with `prev_kv`.
 *
 * A value that needs the disk is loaded in the background. Its event is queued like any other,
 * because its size is known, and its stream waits when it gets there. The applier and the other
 * streams continue, and the watcher stays synced, so a compaction cannot cancel it.
 *
 * Invariants:
 * 1. No event leaves a stream while its previous key-value is pending.
 * 2. A compaction removes no row whose load has been requested.
 * 3. The requested loads are bounded, although they outlive their streams. Beyond the bound, a stream
 *    requests a load when it reaches the event. If the value is compacted by then, the event lacks it,
 *    as in etcd.
 */

import { STEP_ITEMS, type Steps } from "../base/async/steps.ts";
import type { Revision } from "../base/ids.ts";
import type { RevisionPosition } from "../mvcc/index.ts";
import { EVENT_OBJECT_BYTES } from "./backpressure.ts";
import type { HubState, WatchHubOptions } from "./hub.contract.ts";
import type { SharedEvent, WatchEvent } from "./watch-event.ts";

/** Streams continue after each such load, so it is only a few reads deep on a slow disk. */
const LOAD_ROWS_MAX = 64;

export class PreviousValues {
  readonly #state: HubState;
  readonly #options: WatchHubOptions;
  readonly #onLoaded: () => void;
  /** The pending events whose load was requested, oldest first. The function unpins the row. */
  readonly #requested = new Map<SharedEvent, () => void>();
  #requestedBytes = 0;
  #isLoading = false;

  /** `onLoaded` is called when events are no longer pending, or more loads may be requested. */
  constructor(state: HubState, options: WatchHubOptions, onLoaded: () => void) {
    this.#state = state;
    this.#options = options;
    this.#onLoaded = onLoaded;
  }

  /**
   * The revision at which the events' previous values exceed `revisionBytesMax`. One value
   * never does. It reads no value.
   */
  *firstExcess(events: readonly WatchEvent[]): Steps<Revision | undefined> {
    const { source, generation } = this.#state;
    let leftBytes = this.#options.revisionBytesMax ?? Number.POSITIVE_INFINITY;
    for (let at = 0; at < events.length && this.#state.generation === generation; at += 1) {
      const { previousToLookUp, revision } = events[at] as WatchEvent;
      if (previousToLookUp !== undefined) leftBytes -= source.bytesAt(previousToLookUp);
      if (leftBytes < 0 && at > 0) return revision;
      if (at % STEP_ITEMS === STEP_ITEMS - 1) yield;
    }
    return undefined;
  }

  /** Returns the event with its previous key-value, which is looked up on first use. */
  readonly lookUp = (event: WatchEvent): SharedEvent => {
    if (event.withPrevious !== undefined) return event.withPrevious;
    const position = event.previousToLookUp;
    if (position === undefined || !this.#isKept(event.revision)) return event.setPrevious(undefined);
    const { source } = this.#state;
    const previous = source.rowNow(position);
    if (previous !== undefined) return event.setPrevious(previous);
    // A place in the range cache is valid only in its own store, so it is left out.
    const pending = event.expectPrevious({ main: position.main, sub: position.sub, bytes: source.bytesAt(position) });
    this.request(pending);
    return pending;
  };

  /** Starts the load for a pending event, unless too many wait. Call it again after `onLoaded`. */
  request(event: SharedEvent): void {
    if (event.pending === undefined || this.#requested.has(event)) return;
    const revision = event.kv.modRevision;
    if (!this.#isKept(revision)) event.completeWith(undefined);
    else if (this.#requestedBytes <= this.#options.streamBytesMax) {
      this.#requested.set(event, this.#state.source.pin(revision - 1));
      this.#requestedBytes += bytesOf(event);
      if (!this.#isLoading) void this.#load();
    }
  }

  /** The source was replaced. A row has the same position in every member's store. */
  onRestored(): void {
    const events = [...this.#requested.keys()];
    this.close();
    for (const event of events) this.request(event);
    this.#onLoaded();
  }

  close(): void {
    for (const event of this.#requested.keys()) this.#forget(event);
  }

  /** The previous key-value is the one visible at the preceding revision, unless that is compacted. */
  #isKept(revision: Revision): boolean {
    return revision - 1 >= this.#state.source.compactRevision;
  }

  #forget(event: SharedEvent): void {
    this.#requested.get(event)?.();
    this.#requested.delete(event);
    this.#requestedBytes -= bytesOf(event);
  }

  /** After a failure the events stay pending, until the member stops or replaces its store. */
  async #load(): Promise<void> {
    this.#isLoading = true;
    for (let isUsable = true; isUsable && this.#requested.size > 0;) {
      await this.#options.yieldNow();
      isUsable = await this.#loadOldest();
    }
    this.#isLoading = false;
  }

  /** False if the present source has failed. */
  async #loadOldest(): Promise<boolean> {
    const { source, generation } = this.#state;
    const events: SharedEvent[] = [];
    for (const event of this.#requested.keys()) if (events.push(event) === LOAD_ROWS_MAX) break;
    try {
      const rows = await source.rowsAt(events.map(({ pending }) => pending as RevisionPosition));
      if (this.#state.generation !== generation) return true;
      for (const [at, event] of events.entries()) {
        event.completeWith(rows[at]);
        this.#forget(event);
      }
    } catch (error) {
      if (this.#state.generation !== generation) return true;
      this.#options.onFailure?.(error);
      return false;
    }
    this.#onLoaded();
    return true;
  }
}

function bytesOf(event: SharedEvent): number {
  return event.responseBytes + EVENT_OBJECT_BYTES;
}
