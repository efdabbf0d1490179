/**
 * Watches a selection of records.
 *
 * Invariants:
 * 1. The records of a selection at one revision, with the batches after it applied in order, are
 *    its records at each later revision. That includes those that this program cannot decode.
 * 2. The stored values before and after a write decide whether it concerns the selection. Neither
 *    the schema nor a stored entry does, so a backfill makes no difference. If a compaction has
 *    removed either value, the watch fails.
 */
import { addAbortListener, removeAbortListener } from "../../base/async/abort-listeners.ts";
import { utf8Text } from "../../base/bytes/bytes.ts";
import { canceledError, InvalidUseError } from "../errors.ts";
import { warnOnce } from "../warning.ts";
import { endOf, partsIn } from "./layout.ts";
import { RecordFeed, type RecordWrite, type Subscriber, type WatchedKeys } from "./record-feed.ts";
import type { Selection } from "./selection.ts";
import type { Stored } from "./stored.ts";
import type { RecordBatch, RecordChange, RecordWatchOptions, UndecodableChange, UndecodableRecord } from "./types.ts";

/** With more unconsumed writes, the watch leaves its feed until they are consumed. */
const QUEUED_MAX = 10_000;

/** A write, with only those of its values that the selection has. */
type Selected = Omit<RecordWrite, "entries">;

/**
 * A running watch of a selection. Iterate it once. To stop it, call `close`, leave the loop, or use
 * `await using`. It survives broken connections. After a `CompactedError`, read the page again.
 */
export class RecordWatcher<T> implements AsyncIterableIterator<RecordBatch<T>, undefined> {
  /** Resolves with the member's current revision once the watch has been created. */
  readonly ready: Promise<number>;
  readonly #stored: Stored<T>;
  readonly #selection: Selection<T>;
  /** Every selected entry begins with it. That excludes most entries faster than the range does. */
  readonly #stem: string;
  readonly #options: RecordWatchOptions;
  readonly #batches = this.#read();
  readonly #closing = new AbortController();
  readonly #subscriber: Subscriber = {
    feed: undefined,
    onWrites: (writes, revision) => this.#onWrites(writes, revision),
    onEnd: (error) => this.#finish(error),
  };
  #keys: WatchedKeys | undefined;
  #queue: Selected[] = [];
  /** The revision up to which the feed has delivered. Undefined once a batch has reported it. */
  #reached: number | undefined;
  /** The loop throws it after the queued writes. */
  #failure: unknown;
  #wake: (() => void) | undefined;

  /** @internal */
  constructor(stored: Stored<T>, selection: Selection<T>, options: RecordWatchOptions) {
    this.#stored = stored;
    this.#selection = selection;
    this.#stem = utf8Text(selection.range.stem);
    this.#options = { ...options };
    if (options.signal?.aborted === true) this.#onAbort();
    else addAbortListener(options.signal, this.#onAbort);
    this.ready = this.#start().catch((error: unknown) => {
      this.#drop(stored.client.closed ? undefined : error);
      throw this.#failure ?? error;
    });
    // Awaiting `ready` is optional. `next` also reports the error.
    this.ready.catch(() => undefined);
  }

  next(): Promise<IteratorResult<RecordBatch<T>, undefined>> {
    return this.#batches.next();
  }

  return(): Promise<IteratorResult<RecordBatch<T>, undefined>> {
    this.close();
    return this.#batches.return(undefined);
  }

  /** Ends the watch and drops any unconsumed changes. Idempotent. */
  close(): void {
    this.#drop(undefined);
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.close();
  }

  readonly #onAbort = (): void => this.#drop(canceledError(this.#options.signal as AbortSignal));

  #drop(error: unknown): void {
    [this.#queue, this.#reached] = [[], undefined];
    this.#finish(error);
  }

  /** Ends the watch after the queued writes. Only the first call has an effect. */
  #finish(error: unknown): void {
    if (this.#closing.signal.aborted) return;
    this.#failure = error;
    this.#closing.abort();
    this.#subscriber.feed?.remove(this.#subscriber);
    removeAbortListener(this.#options.signal, this.#onAbort);
    this.#wake?.();
  }

  async #start(): Promise<number> {
    const { records } = this.#stored.layout;
    const { index, range } = this.#selection;
    const subscribe = (start: string, end: string): Promise<number> => this.#subscribe({ start, end }, this.#options.fromRevision);
    const revision = await (index === undefined
      ? range.fromStart((start) => subscribe(start, range.end))
      : subscribe(records, endOf(records)));
    await range.requireTypes(this.#stored, [], { signal: this.#closing.signal }).catch((error) => {
      // A watch survives outages, so a failed read must not end it.
      if (error instanceof InvalidUseError) throw error;
    });
    return revision;
  }

  async #subscribe(keys: WatchedKeys, fromRevision: number | undefined): Promise<number> {
    this.#closing.signal.throwIfAborted();
    this.#keys = keys;
    return new RecordFeed(this.#stored.client, keys, fromRevision, this.#subscriber).ready;
  }

  #onWrites(writes: readonly RecordWrite[], revision: number): void {
    for (const write of writes) {
      const [before, after] = [this.#selected(write, 0), this.#selected(write, 1)];
      if (before ?? after) this.#queue.push({ key: write.key, revision: write.revision, values: [before, after] });
    }
    if (this.#queue.length === 0 && this.#options.progress !== true) return;
    this.#reached = revision;
    if (this.#queue.length > QUEUED_MAX) this.#subscriber.feed?.remove(this.#subscriber);
    this.#wake?.();
  }

  #selected({ key, values, entries }: RecordWrite, at: 0 | 1): Uint8Array | undefined {
    const { index, range } = this.#selection;
    if (index === undefined) return range.has(key) ? values[at] : undefined;
    let known = entries.get(index);
    if (known === undefined) {
      const id = key.slice(this.#stored.layout.records.length);
      known = values.map((value) => (value === undefined ? [] : this.#stored.entriesOf(index, id, value)));
      entries.set(index, known);
    }
    return known[at]?.some((entry) => entry.startsWith(this.#stem) && range.has(entry)) ? values[at] : undefined;
  }

  async *#read(): AsyncGenerator<RecordBatch<T>, undefined> {
    await this.ready.catch(() => undefined);
    for (;;) {
      const reached = this.#reached;
      if (reached !== undefined) yield this.#nextBatch(reached);
      else if (this.#failure !== undefined) throw this.#failure;
      else if (this.#closing.signal.aborted) return;
      else
        await new Promise<void>((resolve) => {
          this.#wake = resolve;
        });
    }
  }

  /** A batch ends with the first revision that has an undecodable record, which keeps the order. */
  #nextBatch(reached: number): RecordBatch<T> {
    const [changes, undecodable]: [RecordChange<T>[], UndecodableChange[]] = [[], []];
    let count = 0;
    for (const write of this.#queue) {
      if (write.revision > (undecodable[0]?.revision ?? reached)) break;
      this.#decode(write, changes, undecodable);
      count += 1;
    }
    const last = this.#queue.splice(0, count).at(-1);
    if (last !== undefined && this.#queue.length > 0) return { changes, undecodable, revision: last.revision };
    this.#reached = undefined;
    if (this.#subscriber.feed === undefined)
      this.#subscribe(this.#keys as WatchedKeys, reached + 1).catch((error) =>
        this.#finish(this.#stored.client.closed ? undefined : error),
      );
    return { changes, undecodable, revision: reached };
  }

  #decode({ key, revision, values }: Selected, changes: RecordChange<T>[], undecodable: UndecodableChange[]): void {
    const path = key.slice(this.#stored.layout.records.length);
    const [before, after] = values.map((value) => value && this.#decoded(path, value));
    const id = partsIn(path);
    if (after && "record" in after)
      changes.push({ type: before && "record" in before ? "change" : "enter", id, record: after.record, revision });
    // The new value may belong to another tenant.
    else if (before && "record" in before) changes.push({ type: "leave", id, record: before.record, revision });
    if (after && "error" in after) undecodable.push({ ...after, type: before && "error" in before ? "change" : "enter", revision });
    else if (!after && before && "error" in before) undecodable.push({ ...before, type: "leave", revision });
  }

  #decoded(path: string, value: Uint8Array): { readonly record: T } | UndecodableRecord {
    try {
      return { record: this.#stored.decode(path, value) };
    } catch (error) {
      const { name } = this.#stored.layout;
      warnOnce(
        "HOLDFAST_UNDECODABLE",
        `a watch of the collection ${name} has records that its schema rejects; see undecodable in its batches`,
      );
      return this.#stored.undecodable(path, error);
    }
  }
}
