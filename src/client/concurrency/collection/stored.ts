/** Reads a collection's stored records, outside of transactions. */
import { utf8Bytes } from "../../../base/bytes/bytes.ts";
import { decoderOf } from "../../codec.ts";
import type { CallOptions } from "../../deadline.ts";
import { UndecodableError } from "../../errors.ts";
import { op } from "../../txn.ts";
import type { RecordClient } from "../records.ts";
import { type Index, type Layout, partsIn } from "./layout.ts";
import type { UndecodableRecord } from "./types.ts";

/** With more pending records, an index counts as incomplete. One request reads so many. */
export const PENDING_MAX = 128;

export type ReadOptions = CallOptions & { readonly revision: number };

interface Marks {
  readonly kvs: readonly { readonly key: string }[];
}

export class Stored<T> {
  readonly client: RecordClient;
  readonly layout: Layout<T>;
  /** This program cannot place the records that were skipped up to this revision. Its schema may accept later ones. */
  readonly triedUpTo = new Map<Index<T>, number>();
  readonly #decode: (stored: Uint8Array) => T;

  constructor(client: RecordClient, layout: Layout<T>) {
    this.client = client;
    this.layout = layout;
    this.#decode = decoderOf(layout.codec, "value");
  }

  /** @throws UndecodableError with the record's key */
  decode(id: string, stored: Uint8Array): T {
    try {
      return this.#decode(stored);
    } catch (error) {
      const key = this.client.coding.nameOf(this.client.encodeKey(utf8Bytes(this.layout.records + id)));
      throw new UndecodableError("value", { cause: (error as Error).cause, key });
    }
  }

  undecodable(id: string, error: unknown): UndecodableRecord {
    return { key: this.layout.records + id, id: partsIn(id), error };
  }

  /** The record's entry, undefined if the index leaves it out, or why it has no place. */
  placeOf(index: Index<T>, id: string, stored: Uint8Array): string | undefined | UndecodableRecord {
    try {
      return index.entryOf(this.decode(id, stored), id);
    } catch (error) {
      return this.undecodable(id, error);
    }
  }

  /** Reads the marks of the records that may belong in the index but have no entry. */
  waitingOps(index: Index<T>, max = PENDING_MAX, revision = 0) {
    const first = { prefix: true, limit: max + 1, revision };
    return [op.range(index.pending, first), op.range(index.skipped, { ...first, minModRevision: this.untriedFrom(index) })] as const;
  }

  /** Returns {@link waitingIds}. */
  async waiting(index: Index<T>, max: number, { revision, ...options }: ReadOptions): Promise<string[] | undefined> {
    const txn = this.client.txn().do(...this.waitingOps(index, max, revision));
    return waitingIds(index, (await txn.commit(options)).results, max);
  }

  untriedFrom(index: Index<T>): number {
    return (this.triedUpTo.get(index) ?? 0) + 1;
  }

  async values(ids: readonly string[], options: ReadOptions): Promise<(Uint8Array | undefined)[]> {
    const keys = ids.map((id) => this.layout.records + id);
    const kvs = keys.length === 1 ? [await this.client.get(keys[0] as string, options)] : await this.client.getMany(keys, options);
    return kvs.map((kv) => kv?.value);
  }

  /** Computes what the backfill would store for the records with these IDs. */
  async places(index: Index<T>, ids: readonly string[], options: ReadOptions): Promise<(string | UndecodableRecord)[]> {
    const values = ids.length === 0 ? [] : await this.values(ids, options);
    return values.flatMap((stored, at) => (stored && this.placeOf(index, ids[at] as string, stored)) ?? []);
  }
}

/** The IDs in the results of {@link Stored.waitingOps}. Undefined if the backfill runs, or there are too many. */
export function waitingIds<T>(index: Index<T>, results: readonly (Marks | undefined)[], max = PENDING_MAX): string[] | undefined {
  const keys = results.flatMap((marks) => marks?.kvs ?? []);
  if (keys.length > max || keys[0]?.key === index.pending) return undefined;
  return keys.map(({ key }) => key.slice((key.startsWith(index.pending) ? index.pending : index.skipped).length));
}
