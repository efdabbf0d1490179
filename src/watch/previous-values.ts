/**
 * Looks up the previous key-values of events, for watchers with `prev_kv`.
 *
 * A value that needs the disk is loaded in the background. Its event is queued like any other,
 * because its size is known, and its stream waits when it gets there. The applier and the other
 * streams continue, and the watcher stays synced, so a compaction cannot cancel it.
 *
 * Invariants:
 * 1. No event leaves a stream while its previous key-value is pending.
 * 2. A compaction removes no row that a pending event needs.
 */

import { STEP_ITEMS, type Steps } from "../base/async/steps.ts";
import type { Revision } from "../base/ids.ts";
import type { RevisionPosition } from "../mvcc/index.ts";
import { EVENT_OBJECT_BYTES } from "./backpressure.ts";
import type { HubState, WatchHubOptions } from "./hub.contract.ts";
import type { SharedEvent, WatchEvent } from "./watch-event.ts";

/** Streams continue after each such load, so it is only a few reads deep on a slow disk. */
const LOAD_ROWS_MAX = 64;

interface Pending {
  readonly event: SharedEvent;
  readonly position: RevisionPosition;
  readonly unpin: () => void;
}

export class PreviousValues {
  readonly #state: HubState;
  readonly #options: WatchHubOptions;
  readonly #onLoaded: () => void;
  /** Oldest first. */
  #pending: Pending[] = [];
  #pendingBytes = 0;
  #loading: Promise<void> | undefined;

  /** `onLoaded` is called when events are no longer pending. */
  constructor(state: HubState, options: WatchHubOptions, onLoaded: () => void) {
    this.#state = state;
    this.#options = options;
    this.#onLoaded = onLoaded;
  }

  get hasPending(): boolean {
    return this.#pending.length > 0;
  }

  /**
   * Defined while too many events are pending, and resolves after the next load. Look up no more
   * until then: pending events outlive their streams, so the streams' limits do not bound them.
   */
  get congested(): Promise<void> | undefined {
    return this.#pendingBytes > this.#options.streamBytesMax ? this.#loading : undefined;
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
    const pending = event.expectPrevious(source.bytesAt(position));
    this.#add(pending, position);
    return pending;
  };

  /** The source was replaced. A row has the same position in every member's store. */
  onRestored(): void {
    for (const { event, position } of this.#takeAll()) {
      if (this.#isKept(event.kv.modRevision)) this.#add(event, position);
      else event.completeWith(undefined);
    }
    this.#onLoaded();
  }

  close(): void {
    this.#takeAll();
  }

  /** The previous key-value is the one visible at the preceding revision, unless that is compacted. */
  #isKept(revision: Revision): boolean {
    return revision - 1 >= this.#state.source.compactRevision;
  }

  #add(event: SharedEvent, { main, sub }: RevisionPosition): void {
    // A place in the range cache is valid only in its own store, so it is left out.
    this.#pending.push({ event, position: { main, sub }, unpin: this.#state.source.pin(event.kv.modRevision - 1) });
    this.#pendingBytes += bytesOf(event);
    this.#loading ??= this.#loadSome();
  }

  #takeAll(): Pending[] {
    const all = this.#pending;
    for (const { unpin } of all) unpin();
    this.#pending = [];
    this.#pendingBytes = 0;
    return all;
  }

  /** After a failure the events stay pending, until the member stops or replaces its store. */
  async #loadSome(): Promise<void> {
    await this.#options.yieldNow();
    const { source, generation } = this.#state;
    const some = this.#pending.slice(0, LOAD_ROWS_MAX);
    let isLoaded = false;
    try {
      const rows = await source.rowsAt(some.map(({ position }) => position));
      isLoaded = this.#state.generation === generation;
      for (const [at, { event, unpin }] of (isLoaded ? this.#pending.splice(0, some.length) : []).entries()) {
        event.completeWith(rows[at]);
        this.#pendingBytes -= bytesOf(event);
        unpin();
      }
    } catch (error) {
      if (this.#state.generation === generation) this.#options.onFailure?.(error);
    }
    const continues = this.hasPending && (isLoaded || this.#state.generation !== generation);
    this.#loading = continues ? this.#loadSome() : undefined;
    if (isLoaded) this.#onLoaded();
  }
}

function bytesOf(event: SharedEvent): number {
  return event.responseBytes + EVENT_OBJECT_BYTES;
}
