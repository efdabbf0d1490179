/** The public types of a collection. */
import type { Codec } from "../../codec.ts";
import type { Instant } from "../../instant.ts";
import type { KeyPart } from "../../key-path.ts";
import type { StandardSchema } from "../../schema.ts";
import type { WaitOptions } from "../session.ts";
import type { WriteOptions } from "../stm.ts";

/** One key part, or several. */
export type KeyParts = KeyPart | readonly [KeyPart] | readonly KeyPart[];

export interface IndexDefinition<T> {
  /** The record's place in the index. It must depend only on the record. Undefined or null leaves it out. */
  key(record: T): KeyParts | undefined | null;
  readonly keys?: undefined;
  /** No two records may have the same key. Default false. */
  readonly unique?: boolean | undefined;
  /** Increase it whenever the function changes. Default 1. */
  readonly version?: number | undefined;
}

/** An index in which a record has several keys, such as its labels. */
export interface MultiKeyIndexDefinition<T> extends Pick<IndexDefinition<T>, "unique" | "version"> {
  /** They must depend only on the record. A record can have 60 keys in all its indexes together. */
  keys(record: T): readonly KeyParts[] | undefined | null;
  readonly key?: undefined;
}

export type IndexDefinitions<T> = Readonly<Record<string, IndexDefinition<T> | MultiKeyIndexDefinition<T>>>;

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
export type IndexKey<Index> = Index extends { key(record: never): infer Key }
  ? NonNullable<Key>
  : Index extends { keys(record: never): readonly (infer Key)[] | undefined | null }
    ? Key
    : never;

/** A range of an index, or of the IDs. */
export interface RecordSelection<Name extends string = string> extends WaitOptions {
  /** Default: the order of the IDs. */
  readonly index?: Name | undefined;
  /** Selects the keys that begin with these parts, such as a tenant, or consist of them. */
  readonly parts?: readonly KeyPart[] | undefined;
  /** Inclusive lower bound of the parts that follow `parts`. */
  readonly from?: KeyParts | undefined;
  /** Exclusive upper bound of the parts that follow `parts`. */
  readonly before?: KeyParts | undefined;
}

/**
 * The selection `Given`, if its parts and bounds have the types of the selected key. `Absent` is
 * what a property may also be. With `parts` of an unknown length, the types are only checked at run
 * time.
 */
export type CheckedSelection<Given, Id, Indexes, Absent, Options = RecordPageOptions> = Given &
  NoInfer<Expected<Given, Id, Indexes, Absent, Options>>;

type Expected<Given, Id, Indexes, Absent, Options> = {
  readonly [Name in keyof Given]: Name extends "parts" | "from" | "before"
    ? Absent | ExpectedKey<Name, PartList<SelectedKey<Option<Given, "index">, Id, Indexes>>, GivenParts<Given>>
    : Name extends "index"
      ? Absent | string
      : Name extends keyof Options
        ? unknown
        : never;
};
type ExpectedKey<Name, List, Parts extends readonly unknown[]> = number extends Parts["length"]
  ? KeyParts
  : Name extends "parts"
    ? Leading<List> | readonly []
    : Leading<After<List, Parts>> | Leading<After<List, Parts>>[0];

type Option<Given, Name> = Name extends keyof Given ? Given[Name] : undefined;
type GivenParts<Given, Parts = Option<Given, "parts">> = Parts extends readonly unknown[] ? Parts : [];
type SelectedKey<Name, Id, Indexes> = Name extends keyof Indexes ? IndexKey<Indexes[Name]> : Id;
type PartList<Key> = unknown extends Key ? readonly KeyPart[] : Key extends KeyPart ? [Key] : Key;
/** A bound need not be one of the stored values, so literal types are widened. */
type Wide<Part> = Part extends string
  ? string
  : Part extends number | bigint
    ? number | bigint
    : Part extends boolean
      ? boolean
      : Part extends Date | Instant
        ? Date | Instant
        : Part;
/** The lists of one or more leading parts. */
type Leading<List> = List extends readonly [infer First, ...infer Rest]
  ? readonly [Wide<First>] | readonly [Wide<First>, ...Leading<Rest>]
  : List extends readonly []
    ? never
    : List extends readonly (infer Part)[]
      ? readonly Wide<Part>[]
      : never;
/** The parts of `List` that follow `Parts`. */
type After<List, Parts> = Parts extends readonly [unknown, ...infer More]
  ? After<List extends readonly [unknown, ...infer Rest] ? Rest : List, More>
  : List;

export interface RecordPageOptions<Name extends string = string> extends RecordSelection<Name> {
  /** Default 100. */
  readonly limit?: number | undefined;
  /** Default false. */
  readonly descending?: boolean | undefined;
  /** The `next` or `previous` of another page with the same `index` and `parts`. */
  readonly cursor?: string | null | undefined;
}

export interface RecordRangeOptions<Name extends string = string> extends Omit<RecordSelection<Name>, keyof WaitOptions> {
  /** Reads only the first records. A change after the last of them is no conflict. Default: all. */
  readonly limit?: number | undefined;
  /** Default false. */
  readonly descending?: boolean | undefined;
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

export interface RecordWatchOptions<Name extends string = string> extends Omit<RecordSelection<Name>, "timeoutMs"> {
  /** The first revision to deliver: that of a page or a batch, plus one. Default: from now on. */
  readonly fromRevision?: number | undefined;
  /** Also yields batches without changes, whose `revision` is a later point to resume from. */
  readonly progress?: boolean | undefined;
}

export interface RecordChange<T> {
  /** A record also leaves when it is deleted, expires or becomes undecodable. */
  readonly type: "enter" | "change" | "leave";
  readonly id: KeyParts;
  /** For "leave", its last value in the selection. */
  readonly record: T;
  readonly revision: number;
}

export interface RecordBatch<T> {
  /** In ascending revision order. All changes of a transaction are in the same batch. */
  readonly changes: readonly RecordChange<T>[];
  /** All changes up to this revision have been delivered. */
  readonly revision: number;
}

export interface BackfillProgress {
  /** The records of the collection. */
  readonly total: number;
  /** Those that the backfill has yet to place. A program without the index adds to them. */
  readonly remaining: number;
}

export interface BulkResult {
  /** The records that were deleted or written. */
  readonly count: number;
  /**
   * The records that were left as they are although they may match: the schema or the index
   * function rejects them.
   */
  readonly skipped: number;
  /**
   * Up to 100 of them. Those that the index could not place are listed only without `parts` and
   * bounds.
   */
  readonly undecodable: readonly UndecodableRecord[];
}

/** A collection inside `stm`. Await every call. */
export interface CollectionTransaction<T, Id, Indexes> {
  /** @throws UndecodableError */
  get(id: Id): Promise<T | undefined>;
  /** @throws DuplicateError if a program without the index has given the key to several records */
  getBy<Name extends UniqueIndex<Indexes>>(index: Name, key: IndexKey<Indexes[Name]>): Promise<T | undefined>;
  /**
   * Returns the records of a selection in order, with the transaction's own writes. The transaction
   * runs again if a record enters, leaves or changes there. Each takes one of its 128 conflict checks.
   * @throws UndecodableError, IndexMismatchError, IndexNotReadyError
   */
  range<const Given extends RecordRangeOptions<keyof Indexes & string>>(
    selection: CheckedSelection<Given, Id, Indexes, undefined, RecordRangeOptions>,
  ): Promise<T[]>;
  /** Like `put`, unless a record has the ID. @throws RecordExistsError, DuplicateError */
  create(record: T, options?: Omit<WriteOptions, "keepLease">): Promise<void>;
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
