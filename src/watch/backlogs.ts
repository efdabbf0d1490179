/**
 * Takes queue memory back from slow clients when a faster one needs it. Their unread events are
 * dropped, and their watchers later read those events from the store.
 *
 * Invariant: the dropped responses are the end of a queue and hold whole revisions that the store
 * still has, and each watcher returns to its first dropped revision. So a client receives every
 * event once and in order, and no progress notification passes an event.
 */
import type { WatchResponse } from "../api/index.ts";
import type { Revision } from "../base/ids.ts";
import type { HubState } from "./hub.contract.ts";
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
      for (const response of stream.dropLast((one) => this.#canRepeat(stream, one)).reverse()) {
        if (response.events.length > 0) this.#watchers.rewind(stream.watcher(response.watchId) as Watcher, firstRevision(response));
      }
      this.#since.delete(stream);
    }
  }

  #canRepeat(stream: WatchStream, response: WatchResponse): boolean {
    // A full queue drops progress notifications too.
    if (response.events.length === 0) return !response.created && !response.canceled;
    // In any other state, the watcher's next events may be in preparation.
    const state = stream.watcher(response.watchId)?.state;
    return (state === "synced" || state === "stalled") && firstRevision(response) > this.#state.source.compactRevision;
  }
}

function firstRevision({ events }: WatchResponse): Revision {
  return events[0]?.kv?.modRevision ?? 0;
}
