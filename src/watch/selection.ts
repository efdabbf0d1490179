import { WatchResponse, Writer } from "../api/index.ts";
import type { SharedEvent, WatchEvent } from "./watch-event.ts";
import { type Watcher, WatchOption } from "./watcher.ts";

const SELECTING_OPTIONS = WatchOption.noPut | WatchOption.noDelete | WatchOption.prevKv;

/** Apart from the API's own scratch memory: a list may be encoded while a response around it is being written. */
const writer = new Writer();

/** Where there is more in it, copying the events is nearly all that encoding them takes, and no memory is needed for it. */
const WIRE_BYTES_MAX = 16 * 1024;

/** What all watchers with the same filters and the same wish for previous pairs get of some events. Their responses share the list. */
export class Selection {
  readonly events: SharedEvent[];
  /** Sum of the events' responseBytes. */
  bytes: number;
  #uses = 0;
  #wire: Uint8Array | undefined;
  /** The last one that was joined to this, and what they are together. */
  #next: Selection | undefined;
  #both: Selection | undefined;

  constructor(events: SharedEvent[]) {
    this.events = events;
    let bytes = 0;
    for (const event of events) bytes += event.responseBytes;
    this.bytes = bytes;
  }

  /** Counts a response. The events only want to know whether there is more than one. */
  use(): void {
    if (this.#uses === 2) return;
    this.#uses += 1;
    for (const event of this.events) event.uses += 1;
  }

  /** For a response that has this, and gets `next` of a later revision behind it: one list for all the responses that grow in the same way. */
  with(next: Selection): Selection {
    if (this.#uses === 1) {
      // Nobody else has it, or will: no copy is needed, which would be one for each event.
      next.use();
      for (const event of next.events) this.events.push(event);
      this.bytes += next.bytes;
      return this;
    }
    if (this.#next !== next || this.#both === undefined) {
      this.#next = next;
      this.#both = new Selection(this.events.concat(next.events));
    }
    this.#both.use();
    return this.#both;
  }

  /** The wire form of several small events, when more than one response has them. A single one brings its own. */
  get wire(): Uint8Array | undefined {
    if (this.#wire !== undefined || this.#uses < 2 || this.events.length < 2 || this.bytes > WIRE_BYTES_MAX) return this.#wire;
    writer.reset();
    WatchResponse.encodeTo(writer, WatchResponse.create({ events: this.events }));
    this.#wire = writer.copy();
    return this.#wire;
  }
}

/** The selections of the same events, each made for the first watcher that needs it. */
export class Selections {
  readonly #matching: readonly WatchEvent[];
  /** By the options that select. */
  readonly #made: (Selection | undefined)[] = [undefined, undefined, undefined, undefined, undefined, undefined, undefined, undefined];

  constructor(matching: readonly WatchEvent[]) {
    this.#matching = matching;
  }

  of(watcher: Watcher): Selection | undefined {
    return this.#made[watcher.options & SELECTING_OPTIONS];
  }

  /** `lookUp` gives the form with the previous pair. */
  select(watcher: Watcher, lookUp: (event: WatchEvent) => SharedEvent): Selection {
    const wantsPrevious = watcher.has(WatchOption.prevKv);
    const wanted =
      watcher.wants(true) && watcher.wants(false) ? this.#matching : this.#matching.filter(({ isPut }) => watcher.wants(isPut));
    // A list that is pushed to takes room for 17, and most have one.
    const events = wanted.map((event) => (wantsPrevious ? lookUp(event) : event.plain));
    const selection = new Selection(events);
    this.#made[watcher.options & SELECTING_OPTIONS] = selection;
    return selection;
  }
}
