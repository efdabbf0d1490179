import type { ResponseHeader, WatchResponse } from "../api/index.ts";
import type { Selection, Selections } from "./selection.ts";
import type { SharedEvent } from "./watch-event.ts";

/** A queued response with events for one watcher. Later events can be appended until it is read. */
export class EventsAnswer implements WatchResponse {
  header: ResponseHeader;
  readonly watchId: bigint;
  readonly created = false;
  readonly canceled = false;
  readonly compactRevision = 0;
  readonly cancelReason = "";
  readonly fragment = false;
  events: SharedEvent[];
  /** The event objects that the stream's budget counts for this response. */
  objectBytes = 0;
  #selection: Selection;

  constructor(watchId: bigint, header: ResponseHeader, selection: Selection) {
    this.header = header;
    this.watchId = watchId;
    this.events = selection.events;
    this.#selection = selection;
    selection.use();
  }

  /** Appends `next`, which holds events of the later revision in `header`. */
  extend(header: ResponseHeader, next: Selection, from: Selections): void {
    const both = this.#selection.with(next, from);
    this.header = header;
    this.events = both.events;
    this.#selection = both;
  }

  get eventsWire(): Uint8Array | undefined {
    return this.#selection.wire;
  }
}
