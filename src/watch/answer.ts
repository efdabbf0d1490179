import type { ResponseHeader, WatchResponse } from "../api/index.ts";
import type { Selection } from "./selection.ts";
import type { SharedEvent } from "./watch-event.ts";

/** Events for one watcher, as they wait in its stream's queue: until they are read, later ones can be put behind them. */
export class EventsAnswer implements WatchResponse {
  header: ResponseHeader;
  readonly watchId: bigint;
  readonly created = false;
  readonly canceled = false;
  readonly compactRevision = 0;
  readonly cancelReason = "";
  readonly fragment = false;
  events: SharedEvent[];
  #selection: Selection;

  constructor(watchId: bigint, header: ResponseHeader, selection: Selection) {
    this.header = header;
    this.watchId = watchId;
    this.events = selection.events;
    this.#selection = selection;
    selection.use();
  }

  /** `next` is of a later revision, which `header` names. */
  extend(header: ResponseHeader, next: Selection): void {
    const both = this.#selection.with(next);
    this.header = header;
    this.events = both.events;
    this.#selection = both;
  }

  get eventsWire(): Uint8Array | undefined {
    return this.#selection.wire;
  }
}
