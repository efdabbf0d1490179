/** The public types of a collection. */
import type { Codec } from "../../codec.ts";
import type { KeyPart } from "../../key-path.ts";
import type { StandardSchema } from "../../schema.ts";
import type { WaitOptions } from "../session.ts";
import type { WriteOptions } from "../stm.ts";

/** One key part, or several. */
export type KeyParts = KeyPart | readonly [KeyPart] | readonly KeyPart[];

export interface IndexDefinition<T> {
  /** The record's place in the index. It must depend only on the record. Undefined or null leaves it out. */
  key(record: T): KeyParts | undefined | null;
  /** No two records may have the same key. Default false. */
  readonly unique?: boolean | undefined;
  /** Increase it whenever `key` changes. Default 1. */
  readonly version?: number | undefined;
}

export type IndexDefinitions<T> = Readonly<Record<string, IndexDefinition<T>>>;

export interface CollectionOptions<T, Id, Indexes> {
  /** Validates each record, which is stored as JSON. Pass either this or `codec`. */
  readonly schema?: StandardSchema<unknown, T> | undefined;
  /** Encodes each record, such as `json<User>()`. */
  readonly codec?: Codec<T> | undefined;
  /** It must not change once records are stored. */
  readonly id: (record: T) => Id;
  /** By name. */
  readonly indexes?: Indexes | undefined;
}

export type UniqueIndex<Indexes> = {
  [Name in keyof Indexes]: Indexes[Name] extends { readonly unique: true } ? Name : never;
}[keyof Indexes] &
  string;
export type IndexKey<Index> = Index extends { key(record: never): infer Key } ? NonNullable<Key> : never;

/** A range of an index, or of the IDs. */
export interface RecordSelection<Name extends string = string> extends WaitOptions {
  /** Default: the order of the IDs. */
  readonly index?: Name | undefined;
  /** Selects the keys that begin with these parts, such as a tenant. */
  readonly parts?: readonly KeyPart[] | undefined;
  /** Inclusive lower bound of the parts that follow `parts`. */
  readonly from?: KeyParts | undefined;
  /** Exclusive upper bound of the parts that follow `parts`. */
  readonly before?: KeyParts | undefined;
}

export interface RecordPageOptions<Name extends string = string> extends RecordSelection<Name> {
  /** Default 100. */
  readonly limit?: number | undefined;
  /** Default false. */
  readonly descending?: boolean | undefined;
  /** The `next` or `previous` of another page with the same `index` and `parts`. */
  readonly cursor?: string | null | undefined;
}

/** A stored record that the schema or an index function rejects. */
export interface UndecodableRecord {
  readonly key: string;
  readonly id: KeyParts;
  readonly error: unknown;
}

export interface RecordPage<T> {
  readonly records: readonly T[];
  /** Those of this page. Without `parts` and bounds, also up to ten that the index could not place. */
  readonly undecodable: readonly UndecodableRecord[];
  readonly next: string | undefined;
  readonly previous: string | undefined;
  /** A watch can continue from the revision after it. */
  readonly revision: number;
}

export interface BulkResult {
  /** The records that were deleted or written. */
  readonly count: number;
  /** Up to 100 records that were left as they are. */
  readonly undecodable: readonly UndecodableRecord[];
}

/** A collection inside `stm`. Await every call. */
export interface CollectionTransaction<T, Id, Indexes> {
  /** @throws UndecodableError */
  get(id: Id): Promise<T | undefined>;
  /** @throws DuplicateError if a program without the index has given the key to several records */
  getBy<Name extends UniqueIndex<Indexes>>(index: Name, key: IndexKey<Indexes[Name]>): Promise<T | undefined>;
  /** Creates or replaces a record. Without options it has no TTL. @throws DuplicateError */
  put(record: T, options?: WriteOptions): Promise<void>;
  /**
   * Replaces a record with the function's result, and returns it. Returns undefined if there is no
   * such record. Without options it keeps its TTL. @throws DuplicateError
   */
  update(id: Id, change: (record: T) => T, options?: WriteOptions): Promise<T | undefined>;
  /** Returns whether the record existed. */
  delete(id: Id): Promise<boolean>;
}
