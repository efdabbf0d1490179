/**
 * Watches a selection of records.
 *
 * Invariant: the records of a selection at one revision, with the changes after it applied in
 * order, are its records at each later revision. Each change follows from one event on a record's
 * key, which has the value before and after. No entry is used, so a backfill or a writer without the
 * index makes no difference. If a compaction has removed either value, the watch fails.
 */
import { CompactedError } from "../../../api/index.ts";
import { equalBytes } from "../../../base/bytes/bytes.ts";
import { InvalidUseError } from "../../errors.ts";
import { warnOnce } from "../../warning.ts";
import type { WatchEvent, Watcher } from "../../watch.ts";
import { endOf, partsIn } from "./layout.ts";
import type { Selection } from "./selection.ts";
import type { Stored } from "./stored.ts";
import type { RecordBatch, RecordChange, RecordWatchOptions } from "./types.ts";

/**
 * A running watch of a selection. Iterate it once. To stop it, call `close`, leave the loop, or use
 * `await using`. It survives broken connections. After a `CompactedError`, read the page again.
 */
export class RecordWatcher<T> implements AsyncIterableIterator<RecordBatch<T>, undefined> {
  /** Resolves with the member's current revision once the watch has been created. */
  readonly ready: Promise<number>;
  readonly #stored: Stored<T>;
  readonly #selection: Selection<T>;
  readonly #batches: AsyncGenerator<RecordBatch<T>, undefined>;
  readonly #closing = new AbortController();
  #watcher: Watcher<Uint8Array> | undefined;

  /** @internal */
  constructor(stored: Stored<T>, selection: Selection<T>, options: RecordWatchOptions) {
    this.#stored = stored;
    this.#selection = selection;
    this.ready = this.#start(options);
    // Awaiting `ready` is optional. `next` also reports the error.
    this.ready.catch(() => undefined);
    this.#batches = this.#read(options.progress === true);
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
    this.#closing.abort();
    this.#watcher?.close();
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.close();
  }

  async #start({ fromRevision, progress, signal }: RecordWatchOptions): Promise<number> {
    const { client, layout } = this.#stored;
    const { index, range } = this.#selection;
    const watch = (start: string, end: string): Promise<number> => {
      this.#closing.signal.throwIfAborted();
      this.#watcher = client.watch(start, { end, previous: true, fromRevision, progress, signal });
      return this.#watcher.ready;
    };
    const revision = await (index === undefined
      ? range.fromStart((start) => watch(start, range.end))
      : watch(layout.records, endOf(layout.records)));
    await range.requireTypes(this.#stored, [], { signal: this.#closing.signal }).catch((error) => {
      // A watch survives outages, so a failed read must not end it.
      if (!(error instanceof InvalidUseError)) return;
      this.#watcher?.close();
      throw error;
    });
    return revision;
  }

  async *#read(yieldsProgress: boolean): AsyncGenerator<RecordBatch<T>, undefined> {
    try {
      await this.ready;
    } catch (error) {
      if (this.#closing.signal.aborted || this.#stored.client.closed) return;
      throw error;
    }
    for await (const { events, revision } of this.#watcher as Watcher<Uint8Array>) {
      const changes = events.flatMap((event) => this.#changeOf(event) ?? []);
      if (changes.length > 0 || yieldsProgress) yield { changes, revision };
    }
  }

  #changeOf(event: WatchEvent<Uint8Array>): RecordChange<T> | undefined {
    const { key, previous, revision } = event;
    if (previous === undefined && !(event.type === "put" && event.created))
      throw new CompactedError({ requested: revision - 1, compacted: revision });
    const value = event.type === "put" ? event.kv.value : undefined;
    // A touch has changed only the lease or the revision.
    if (value !== undefined && previous !== undefined && equalBytes(value, previous.value)) return undefined;
    const path = key.slice(this.#stored.layout.records.length);
    const [before, after] = [previous?.value, value].map((one) => one && this.#selected(path, one));
    if (after !== undefined) return { type: before === undefined ? "enter" : "change", id: partsIn(path), record: after, revision };
    // The new value may belong to another tenant.
    return before === undefined ? undefined : { type: "leave", id: partsIn(path), record: before, revision };
  }

  /** Undefined unless a page of the selection would have it among its `records`. */
  #selected(id: string, value: Uint8Array): T | undefined {
    const { layout } = this.#stored;
    const { index, range } = this.#selection;
    try {
      const record = this.#stored.decode(id, value);
      return (index ? this.#stored.entriesOf(index, id, value) : [layout.records + id]).some((key) => range.has(key)) ? record : undefined;
    } catch {
      warnOnce(
        "HOLDFAST_UNDECODABLE",
        `a watch of the collection ${layout.name} leaves out records that its schema or index function rejects`,
      );
      return undefined;
    }
  }
}
