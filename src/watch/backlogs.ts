/**
 * Takes queue memory back from slow clients when a faster one needs it. Their unread events are
 * dropped, and their watchers later read those events from the store.
 *
 * Invariant: a watcher loses only its last responses, which hold whole revisions that the store
 * still has, and returns to the first of them. All progress notifications after them are dropped
 * too. So a client receives every event once and in order, and no progress passes an event.
 */
import type { WatchResponse } from "../api/index.ts";
import type { Revision } from "../base/ids.ts";
import type { HubState } from "./hub.contract.ts";
import { LargeAnswer } from "./large-answer.ts";
import type { WatchStream } from "./stream.ts";
import type { Watcher } from "./watcher.ts";
import type { WatcherSet } from "./watcher-set.ts";

export class Backlogs {
  readonly #state: HubState;
  readonly #watchers: WatcherSet;
  /** The streams whose queues count in the pool, and since when. The oldest comes first. */
  readonly #since = new Map<WatchStream, Revision>();

  constructor(state: HubState, watchers: WatcherSet) {
    this.#state = state;
    this.#watchers = watchers;
  }

  update(stream: WatchStream, isPooled: boolean): void {
    if (!isPooled) this.#since.delete(stream);
    else if (!this.#since.has(stream)) this.#since.set(stream, this.#state.notified);
  }

  /** Frees `bytes` for a stream that needs `revision`, from streams that fell behind before it. */
  makeRoom(needy: WatchStream, revision: Revision, bytes: number): void {
    const before = Math.min(revision, this.#since.get(needy) ?? revision);
    for (const [stream, since] of this.#since) {
      if (since >= before || !needy.lacksPool(bytes)) return;
      // In reverse, so that each watcher ends at its first dropped revision.
      for (const response of stream.dropLast((one) => this.#canRepeat(stream, one))) {
        if (response.events.length > 0) this.#watchers.rewind(stream.watcher(response.watchId) as Watcher, firstRevision(response));
      }
      this.#since.delete(stream);
    }
  }

  #canRepeat(stream: WatchStream, response: WatchResponse): boolean {
    if (response.events.length === 0) return false;
    // In any other state, the watcher's next events may be in preparation.
    const state = stream.watcher(response.watchId)?.state;
    return (state === "synced" || state === "stalled") && firstRevision(response) > this.#state.source.compactRevision;
  }
}

/** The positions in `queue` after `head` that `WatchStream.dropLast` removes, the last one first. */
export function droppable(
  queue: readonly (WatchResponse | LargeAnswer)[],
  head: number,
  canDrop: (response: WatchResponse) => boolean,
): Set<number> {
  const places = new Set<number>();
  // An ID may have belonged to another watcher before its creation or cancellation.
  const keptIds = new Set<bigint>();
  for (let last = queue.length - 1, first = last; last > head; last = --first) {
    while (first > head && isFragment(queue[first - 1])) first -= 1;
    const one = queue[first] as WatchResponse | LargeAnswer;
    if (one instanceof LargeAnswer) keptIds.add(one.watcher.id);
    else if (first > head && (isProgress(one) || (!keptIds.has(one.watchId) && canDrop(one)))) {
      for (let at = last; at >= first; at -= 1) places.add(at);
    } else keptIds.add(one.watchId);
  }
  return places;
}

function isFragment(one: WatchResponse | LargeAnswer | undefined): boolean {
  return !(one instanceof LargeAnswer) && one?.fragment === true;
}

function isProgress({ events, created, canceled }: WatchResponse): boolean {
  return events.length === 0 && !created && !canceled;
}

function firstRevision({ events }: WatchResponse): Revision {
  return events[0]?.kv?.modRevision ?? 0;
}
