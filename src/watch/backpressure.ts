/**
 * Watch backpressure: sizes a lagging watcher's next responses to fit its stream's queue.
 *
 * A slow client never blocks the applier or other streams, and never loses an event:
 * 1. Each stream queues up to `streamBytesMax` of unread responses (`queue-budget.ts`).
 * 2. If a revision does not fit, the hub records it as the watcher's next revision and marks the
 *    watcher as stalled. Nothing more is buffered for it (`WatchHub.#handOut`).
 * 3. When the client has drained the queue to half the limit, the stalled watchers become lagging
 *    (`WatchStream.take`).
 * 4. Lagging watchers catch up from history. `portionOf` takes as many whole revisions as fit.
 * 5. A revision that is too large to hold is not queued but streamed (`large-revisions.ts`).
 * 6. If the memory pool is short, the slowest streams lose their queues (`backlogs.ts`).
 *
 * If compaction removes a watcher's next revision first, the watcher is cancelled as compacted.
 */

import { STEP_ITEMS, type Steps } from "../base/async/steps.ts";
import type { Revision } from "../base/ids.ts";
import type { SharedEvent, WatchEvent } from "./watch-event.ts";
import { type Watcher, WatchOption } from "./watcher.ts";

/**
 * Encoded header and watch id, at most: added to the events when a response is measured for
 * fragmenting.
 */
export const ENVELOPE_BYTES = 40;
/** The heap that the objects of an event take, besides its keys and values. */
export const EVENT_OBJECT_BYTES = 400;

/** The events of one response. */
export interface Piece {
  readonly events: SharedEvent[];
  /** Sum of their responseBytes. */
  readonly bytes: number;
}

export interface Portion {
  /** Empty if not even one revision fits. */
  readonly pieces: readonly Piece[];
  readonly eventCount: number;
  /** The first revision that did not fit. */
  readonly waits: Revision | undefined;
}

/**
 * Takes as many complete revisions of `matching` as fit in the stream's free space, measured at the
 * start. If the queue is empty, the first revision is taken whatever its size. `shared` returns the
 * form of an event that this watcher receives.
 */
export function* portionOf(
  watcher: Watcher,
  matching: readonly WatchEvent[],
  shared: (event: WatchEvent) => SharedEvent,
  fragmentBytes: number,
): Steps<Portion> {
  const { roomBytes, nothingUnread } = watcher.stream;
  const events: SharedEvent[] = [];
  let bytes = 0;
  let waits: Revision | undefined;
  for (let at = 0; at < matching.length && waits === undefined;) {
    const begin = at;
    const { revision } = matching[at] as WatchEvent;
    let revisionBytes = 0;
    for (; at < matching.length && (matching[at] as WatchEvent).revision === revision; at += 1) {
      const event = shared(matching[at] as WatchEvent);
      event.uses += 1;
      events.push(event);
      revisionBytes += event.responseBytes;
      if (at % STEP_ITEMS === STEP_ITEMS - 1) yield;
    }
    if (bytes + revisionBytes + events.length * EVENT_OBJECT_BYTES <= roomBytes || (begin === 0 && nothingUnread)) {
      bytes += revisionBytes;
    } else {
      events.length -= at - begin;
      waits = revision;
    }
  }
  if (events.length === 0) return { pieces: [], eventCount: 0, waits };
  const pieces = isTooLarge(watcher, events, bytes, fragmentBytes) ? yield* fragmentsOf(events, fragmentBytes) : [{ events, bytes }];
  return { pieces, eventCount: events.length, waits };
}

/** True if the watcher requested fragmentation and these events need it. */
export function isTooLarge(watcher: Watcher, events: readonly SharedEvent[], bytes: number, fragmentBytes: number): boolean {
  return watcher.has(WatchOption.fragment) && events.length > 1 && ENVELOPE_BYTES + bytes >= fragmentBytes;
}

export function* fragmentsOf(events: readonly SharedEvent[], fragmentBytes: number): Steps<Piece[]> {
  const pieces: Piece[] = [];
  let piece: SharedEvent[] = [];
  let bytes = 0;
  for (const event of events) {
    if (piece.length > 0 && ENVELOPE_BYTES + bytes + event.responseBytes >= fragmentBytes) {
      pieces.push({ events: piece, bytes });
      piece = [];
      bytes = 0;
    }
    piece.push(event);
    bytes += event.responseBytes;
    if (piece.length % STEP_ITEMS === 0) yield;
  }
  pieces.push({ events: piece, bytes });
  return pieces;
}
