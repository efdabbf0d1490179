import { WatchResponse, Writer } from "../api/index.ts";
import type { SharedEvent, WatchEvent } from "./watch-event.ts";
import { type Watcher, WatchOption } from "./watcher.ts";

const SELECTING_OPTIONS = WatchOption.noPut | WatchOption.noDelete | WatchOption.prevKv;

/**
 * Separate from the API's scratch buffer, because a list may be encoded in the middle of encoding
 * its response.
 */
const writer = new Writer();

/**
 * Larger lists are not cached. Encoding them is mostly copying anyway, so a cache would only use
 * memory.
 */
const WIRE_BYTES_MAX = 16 * 1024;

/**
 * The events for all watchers with the same filters and the same `prevKv` option. Their responses
 * share the list.
 */
export class Selection {
  readonly events: SharedEvent[];
  /** Sum of the events' responseBytes. */
  bytes: number;
  #uses = 0;
  #wire: Uint8Array | undefined;

  constructor(events: SharedEvent[]) {
    this.events = events;
    let bytes = 0;
    for (const event of events) bytes += event.responseBytes;
    this.bytes = bytes;
  }

  /**
   * Counts a response that uses this selection. The events only need to know if there is more than
   * one.
   */
  use(): void {
    if (this.#uses === 2) return;
    this.#uses += 1;
    for (const event of this.events) event.uses += 1;
  }

  /** Returns this selection followed by `next`, which has a later revision and is one of `from`. */
  with(next: Selection, from: Selections): Selection {
    if (this.#uses === 1) {
      // No other response uses this selection or ever will. Append in place to avoid a copy per
      // event.
      next.use();
      for (const event of next.events) this.events.push(event);
      this.bytes += next.bytes;
      return this;
    }
    const both = from.concatenation(this, next);
    both.use();
    return both;
  }

  /**
   * The cached encoding of several small events that more than one response uses. A single event
   * has its own cache.
   */
  get wire(): Uint8Array | undefined {
    if (this.#wire !== undefined || this.#uses < 2 || this.events.length < 2 || this.bytes > WIRE_BYTES_MAX) return this.#wire;
    writer.reset();
    WatchResponse.encodeTo(writer, WatchResponse.create({ events: this.events }));
    this.#wire = writer.copy();
    return this.#wire;
  }
}

/**
 * The selections of one list of events, each created when a watcher first needs it. Only the
 * delivery of those events holds this object.
 */
export class Selections {
  static #count = 0;
  /** Identifies the list without retaining it. */
  readonly id = ++Selections.#count;
  readonly #matching: readonly WatchEvent[];
  /** Indexed by the bits in SELECTING_OPTIONS. */
  readonly #made: (Selection | undefined)[] = [undefined, undefined, undefined, undefined, undefined, undefined, undefined, undefined];
  /**
   * Keyed by the earlier selection. A selection must not refer to later ones, or one unread response
   * would retain all later events outside its stream's budget.
   */
  #concatenations: Map<Selection, Selection> | undefined;

  constructor(matching: readonly WatchEvent[]) {
    this.#matching = matching;
  }

  get eventCount(): number {
    return this.#matching.length;
  }

  of(watcher: Watcher): Selection | undefined {
    return this.#made[watcher.options & SELECTING_OPTIONS];
  }

  /** `lookUp` returns the event with its previous key-value. */
  select(watcher: Watcher, lookUp: (event: WatchEvent) => SharedEvent): Selection {
    const wantsPrevious = watcher.has(WatchOption.prevKv);
    const wanted =
      watcher.wants(true) && watcher.wants(false) ? this.#matching : this.#matching.filter(({ isPut }) => watcher.wants(isPut));
    // Pushing to an empty array allocates 17 slots, and most lists have one event.
    const events = wanted.map((event) => (wantsPrevious ? lookUp(event) : event.plain));
    const selection = new Selection(events);
    this.#made[watcher.options & SELECTING_OPTIONS] = selection;
    return selection;
  }

  /**
   * Responses that grow in the same way share the result. All watchers that share `earlier` have the
   * same options, and therefore the same `next`.
   */
  concatenation(earlier: Selection, next: Selection): Selection {
    this.#concatenations ??= new Map();
    let both = this.#concatenations.get(earlier);
    if (both === undefined) {
      both = new Selection(earlier.events.concat(next.events));
      this.#concatenations.set(earlier, both);
    }
    return both;
  }
}
