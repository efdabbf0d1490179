/**
 * One watch of a collection's records, which serves many live lists.
 *
 * Each list starts a feed of its own, so the member checks its permission and its first revision.
 * Two feeds of the same keys that wait for the same revision would deliver the same writes from
 * then on. One of them therefore takes over the other's lists.
 *
 * Invariant: a list gets each write after its first revision once and in order, whichever feeds
 * serve it. A feed never waits for a list, so a list that lags must leave it.
 */
import { CompactedError } from "../../api/index.ts";
import { equalBytes } from "../../base/bytes/bytes.ts";
import type { RecordClient } from "../concurrency/records.ts";
import type { WatchEvent, Watcher } from "../watches/watch.ts";

export interface RecordWrite {
  readonly key: string;
  readonly revision: number;
  /** The stored values before and after it. All lists share them. */
  readonly values: readonly [Uint8Array | undefined, Uint8Array | undefined];
  /** Their entries in each index that a list has needed so far. */
  readonly entries: Map<object, readonly (readonly string[])[]>;
}

export interface Subscriber {
  /** The feed that serves it now. */
  feed: RecordFeed | undefined;
  /** All writes up to `revision` have been delivered. */
  onWrites(writes: readonly RecordWrite[], revision: number): void;
  /** There is no error if the client was closed. */
  onEnd(error?: unknown): void;
}

export interface WatchedKeys {
  readonly start: string;
  readonly end: string;
}

/** The feeds of each collection, by their keys and the revision that they wait for. */
const waiting = new WeakMap<RecordClient, Map<string, RecordFeed>>();

export class RecordFeed {
  /** As that of a watch. If it rejects, the subscriber gets no call. */
  readonly ready: Promise<number>;
  readonly #watcher: Watcher<Uint8Array>;
  readonly #subscribers = new Set<Subscriber>();
  readonly #waiting: Map<string, RecordFeed>;
  readonly #keys: string;
  /** Its key in `#waiting`. */
  #place = "";

  constructor(client: RecordClient, { start, end }: WatchedKeys, fromRevision: number | undefined, first: Subscriber) {
    this.#waiting = waiting.get(client) ?? new Map();
    waiting.set(client, this.#waiting);
    this.#keys = JSON.stringify([start, end]);
    this.#watcher = client.watch(start, { end, previous: true, fromRevision, progress: true });
    this.#add(first);
    this.ready = this.#watcher.ready.then((revision) => {
      void this.#run(fromRevision || revision + 1);
      return revision;
    });
  }

  /** The feed ends with its last subscriber. */
  remove(subscriber: Subscriber): void {
    subscriber.feed = undefined;
    this.#subscribers.delete(subscriber);
    if (this.#subscribers.size > 0) return;
    if (this.#waiting.get(this.#place) === this) this.#waiting.delete(this.#place);
    this.#watcher.close();
  }

  #add(subscriber: Subscriber): void {
    subscriber.feed = this;
    this.#subscribers.add(subscriber);
  }

  async #run(fromRevision: number): Promise<void> {
    let failure: unknown;
    try {
      this.#waitFor(fromRevision);
      for await (const { events, revision } of this.#watcher) {
        const writes = events.flatMap((event) => writeOf(event) ?? []);
        for (const subscriber of this.#subscribers) subscriber.onWrites(writes, revision);
        this.#waitFor(revision + 1);
      }
    } catch (error) {
      failure = error;
    }
    for (const subscriber of this.#subscribers) {
      this.remove(subscriber);
      subscriber.onEnd(failure);
    }
  }

  #waitFor(revision: number): void {
    if (this.#subscribers.size === 0) return;
    this.#waiting.delete(this.#place);
    this.#place = this.#keys + revision;
    const other = this.#waiting.get(this.#place);
    if (other === undefined) this.#waiting.set(this.#place, this);
    else
      for (const subscriber of this.#subscribers) {
        this.remove(subscriber);
        other.#add(subscriber);
      }
  }
}

/** Undefined for a touch, which has changed only the lease or the revision. */
function writeOf(event: WatchEvent<Uint8Array>): RecordWrite | undefined {
  const { key, previous, revision } = event;
  if (previous === undefined && !(event.type === "put" && event.created))
    throw new CompactedError({ requested: revision - 1, compacted: revision });
  const value = event.type === "put" ? event.kv.value : undefined;
  if (value !== undefined && previous !== undefined && equalBytes(value, previous.value)) return undefined;
  return { key, revision, values: [previous?.value, value], entries: new Map() };
}
