import { Event, EventType, type KeyValue, Writer } from "../api/index.ts";
import type { KeyString } from "../base/bytes/bytes.ts";
import type { Revision } from "../base/ids.ts";
import type { MvccEvent, RevisionPosition } from "../mvcc/index.ts";
import { eventBytes, keyValueBytes } from "./encoded-size.ts";

/**
 * Separate from the API's scratch buffer, because an event may be encoded in the middle of encoding
 * its response.
 */
const writer = new Writer();

/**
 * Larger events are not cached. Encoding them is mostly copying their key-values, and a cached copy
 * would be a separate allocation for V8 to collect.
 */
const WIRE_BYTES_MAX = 1024;
/** The measured heap of a `WatchEvent` with the store's change, besides its keys and values. */
const CHANGE_OBJECT_BYTES = 800;

/** A previous key-value that is only on disk, and its encoded size. */
export interface PendingRow extends RevisionPosition {
  readonly bytes: number;
}

/**
 * An event in its API form, shared by all watchers that receive it. If several responses hold it,
 * it is encoded once and the bytes are reused. A large event, or one for a single watcher, is
 * encoded directly into its response.
 */
export class SharedEvent implements Event {
  readonly type: EventType;
  readonly kv: KeyValue;
  prevKv: KeyValue | undefined;
  /** Defined until `prevKv` has been loaded. The event must not be sent before that. */
  pending: PendingRow | undefined;
  /** Bytes it takes in a response, with its tag and length. */
  readonly responseBytes: number;
  /** The number of responses that hold this event. */
  uses = 0;
  #wire: Uint8Array | undefined;

  constructor(type: EventType, kv: KeyValue, prevKv: KeyValue | undefined, pending?: PendingRow) {
    this.type = type;
    this.kv = kv;
    this.prevKv = prevKv;
    this.pending = pending;
    this.responseBytes = eventBytes(
      type === EventType.PUT,
      keyValueBytes(kv),
      prevKv === undefined ? pending?.bytes : keyValueBytes(prevKv),
    );
  }

  /** Undefined if the previous key-value was compacted. `responseBytes` is then too large. */
  completeWith(prevKv: KeyValue | undefined): void {
    this.prevKv = prevKv;
    this.pending = undefined;
  }

  get wire(): Uint8Array | undefined {
    if (this.#wire !== undefined || this.uses < 2 || this.responseBytes > WIRE_BYTES_MAX) return this.#wire;
    writer.reset();
    Event.encodeTo(writer, { type: this.type, kv: this.kv, prevKv: this.prevKv });
    this.#wire = writer.copy();
    return this.#wire;
  }
}

/** One change to the store. Its API forms are created when a watcher first needs them. */
export class WatchEvent {
  readonly revision: Revision;
  readonly key: KeyString;
  readonly isPut: boolean;
  readonly #change: MvccEvent;
  #plain: SharedEvent | undefined;
  #withPrevious: SharedEvent | undefined;

  constructor(change: MvccEvent) {
    this.revision = change.kv.modRevision;
    this.key = change.key;
    this.isPut = change.type === "put";
    this.#change = change;
  }

  /** The event without the previous key-value. */
  get plain(): SharedEvent {
    this.#plain ??= new SharedEvent(this.isPut ? EventType.PUT : EventType.DELETE, this.#change.kv, undefined);
    return this.#plain;
  }

  /** The event with the previous key-value, once that has been looked up. */
  get withPrevious(): SharedEvent | undefined {
    return this.#withPrevious;
  }

  /**
   * The position of the previous key-value. Undefined if there is none or it has been looked up.
   */
  get previousToLookUp(): RevisionPosition | undefined {
    return this.#withPrevious === undefined ? this.#change.previous : undefined;
  }

  /**
   * Sets the previous key-value. Pass undefined for a new key, or if the previous one is compacted.
   */
  setPrevious(previous: KeyValue | undefined): SharedEvent {
    this.#withPrevious =
      previous === undefined ? this.plain : new SharedEvent(this.isPut ? EventType.PUT : EventType.DELETE, this.#change.kv, previous);
    return this.#withPrevious;
  }

  /** As `setPrevious`, for a key-value that has yet to be loaded. */
  expectPrevious(row: PendingRow): SharedEvent {
    this.#withPrevious = new SharedEvent(this.isPut ? EventType.PUT : EventType.DELETE, this.#change.kv, undefined, row);
    return this.#withPrevious;
  }

  /** The approximate memory use. */
  get bytes(): number {
    const { key, value } = this.#change.kv;
    return CHANGE_OBJECT_BYTES + (this.#withPrevious?.responseBytes ?? key.length + value.length);
  }
}
