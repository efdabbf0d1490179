/** The public types of a collection. */

import type { WaitOptions } from "../concurrency/session.ts";
import type { WriteOptions } from "../stm/stm.ts";
import type { Codec } from "../values/codec.ts";
import type { Instant } from "../values/instant.ts";
import type { KeyPart } from "../values/key-path.ts";
import type { StandardSchema } from "../values/schema.ts";

/** One key part, or several. */
export type KeyParts = KeyPart | readonly [KeyPart] | readonly KeyPart[];

type List<Item> = readonly Item[] | ReadonlySet<Item>;
/** The type of a field as an index sees it. With `Lists`, a list stands for its items. */
type Leaf<T, Lists = true> = T extends KeyPart
  ? T
  : T extends { toJSON(): string }
    ? string
    : T extends List<infer Item>
      ? Lists extends true
        ? Leaf<Item, false>
        : never
      : never;
/** The paths of the fields whose type may be `Value`, up to six levels deep. */
type Path<T, Value, Lists, Depth extends 0[] = []> = unknown extends T
  ? string
  : T extends KeyPart | { toJSON(): string } | (Depth["length"] extends 6 ? unknown : never)
    ? never
    : T extends List<infer Item>
      ? Lists extends true
        ? Path<Item, Value, Lists, [...Depth, 0]>
        : never
      : // `infer` keeps the compiler from expanding the recursion for a generic record.
        {
            [Name in keyof T & string]:
              | (unknown extends T[Name] ? Name : Extract<Leaf<T[Name], Lists>, Value> extends never ? never : Name)
              | `${Name}.${Path<T[Name], Value, Lists, [...Depth, 0]>}`;
          }[keyof T & string] extends infer Found extends string
        ? Found
        : never;
type ValueAt<T, At> = unknown extends T
  ? KeyPart
  : T extends List<infer Item>
    ? ValueAt<Item, At>
    : At extends keyof T
      ? unknown extends T[At]
        ? KeyPart
        : Leaf<T[At]>
      : At extends `${infer Name extends keyof T & string}.${infer Rest}`
        ? ValueAt<T[Name], Rest>
        : never;
type PartOf<T, Lists> = Path<T, Exclude<KeyPart, Instant>, Lists> | { readonly time: Path<T, string | number | Date | Instant, Lists> };
type PartsOf<T, Lists> = PartOf<T, Lists> | readonly PartOf<T, Lists>[];
type Constant = string | number | boolean;
type OneOrMore<Value> = Value | readonly Value[];

export interface IndexDefinition<T> {
  /**
   * The path of a stored field, such as `"email"` or `"address.city"`, or a list of such paths. The
   * index leaves a record out if one of them is absent or null. `{ time: path }` sorts a
   * `Temporal.Instant`, an ISO 8601 text or Unix milliseconds as a time. A `Date` needs no mark.
   * The text is a date, or a time with an offset, and all its digits count. Mark a `Date` too if
   * other writers store its field in another form than that of `toJSON`.
   */
  readonly key: PartsOf<T, false>;
  readonly keys?: undefined;
  /** No two records may have the same key. Default false. */
  readonly unique?: boolean | undefined;
  /**
   * The index has only the records in which each of these fields has the constant, or one of the
   * list. Null also matches an absent field.
   */
  readonly where?: { readonly [At in Path<T, KeyPart, false>]?: OneOrMore<(ValueAt<T, At> & Constant) | null> } | undefined;
}

/** An index in which a record has several keys, such as its labels. */
export interface MultiKeyIndexDefinition<T> extends Pick<IndexDefinition<T>, "unique" | "where"> {
  /**
   * Like `key`, but one path may lead to a list or through it, and each item gives a key. A record
   * can have 60 keys in all its indexes together.
   */
  readonly keys: PartsOf<T, true>;
  readonly key?: undefined;
}

export type IndexDefinitions<T> = Readonly<Record<string, IndexDefinition<T> | MultiKeyIndexDefinition<T>>>;

export interface CollectionOptions<T, Id, Indexes, Input = T> {
  /** Validates each record, which is stored as JSON. Pass either this or `codec`. */
  readonly schema?: StandardSchema<Input, T> | StandardSchema<unknown, T> | undefined;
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
/** The type of a key in an index of the records `T`. */
export type IndexKey<T, Index> = Index extends { readonly key: infer Parts extends object | string }
  ? KeyOf<T, Parts>
  : Index extends { readonly keys: infer Parts }
    ? KeyOf<T, Parts>
    : never;
type KeyOf<T, Parts> = Parts extends readonly unknown[] ? { readonly [At in keyof Parts]: KeyOf<T, Parts[At]> } : PartValue<T, Parts>;
type PartValue<T, Part> = Part extends { readonly time: infer At } ? Date | Instant | ValueAt<T, At> : ValueAt<T, Part>;
/** The type of each index's key, by its name. */
export type KeysByIndex<T, Indexes> = { [Name in keyof Indexes]: string extends Name ? KeyParts : IndexKey<T, Indexes[Name]> };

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
export type CheckedSelection<Given, Id, Keys, Absent, Options = RecordPageOptions> = Given &
  NoInfer<Expected<Given, Id, Keys, Absent, Options>>;

type Expected<Given, Id, Keys, Absent, Options> = {
  readonly [Name in keyof Given]: Name extends "parts" | "from" | "before"
    ? Absent | ExpectedKey<Name, PartList<SelectedKey<Option<Given, "index">, Id, Keys>>, GivenParts<Given>>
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
type SelectedKey<Name, Id, Keys> = Name extends keyof Keys ? Keys[Name] : Id;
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

/** A stored record that the schema rejects. */
export interface UndecodableRecord {
  readonly key: string;
  readonly id: KeyParts;
  readonly error: unknown;
}

export interface RecordPage<T> {
  readonly records: readonly T[];
  /** The records of this page that the schema rejects. */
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

/**
 * A change of a selected record that the schema rejects. Once it is decodable, it enters as usual.
 */
export interface UndecodableChange extends UndecodableRecord {
  readonly type: "enter" | "change" | "leave";
  readonly revision: number;
}

export interface RecordBatch<T> {
  /** In ascending revision order. All changes of a transaction are in the same batch. */
  readonly changes: readonly RecordChange<T>[];
  /**
   * Apply them after `changes`. A record that becomes undecodable leaves there, and enters here.
   */
  readonly undecodable: readonly UndecodableChange[];
  /** All changes up to this revision have been delivered. */
  readonly revision: number;
}

export interface BackfillProgress {
  /** The records of the collection. */
  readonly total: number;
  /** Those that the backfill has yet to place. A replica of 0.10.0 adds to them. */
  readonly remaining: number;
}

export interface BulkResult {
  /** The records that were deleted or written. */
  readonly count: number;
  /**
   * The selected records that `updateAll` has left as they are, because the schema rejects them.
   */
  readonly skipped: number;
  /** Up to 100 of them. */
  readonly undecodable: readonly UndecodableRecord[];
}

/** A collection inside `stm`. Await every call. */
export interface CollectionTransaction<T, Id, Indexes, Input = T> {
  /** @throws UndecodableError */
  get(id: Id): Promise<T | undefined>;
  /** @throws DuplicateError if records from before the index share the key */
  getBy<Name extends UniqueIndex<Indexes>>(index: Name, key: IndexKey<T, Indexes[Name]>): Promise<T | undefined>;
  /**
   * Returns the records of a selection in order, with the transaction's own writes. The transaction
   * runs again if a record enters, leaves or changes there. Each takes one conflict check.
   * @throws UndecodableError, IndexNotReadyError
   */
  range<const Given extends RecordRangeOptions<keyof Indexes & string>>(
    selection: CheckedSelection<Given, Id, KeysByIndex<T, Indexes>, undefined, RecordRangeOptions>,
  ): Promise<T[]>;
  /**
   * Like `put`, unless a record has the ID. Returns the record as a read would.
   * @throws RecordExistsError, DuplicateError
   */
  create(record: T | Input, options?: Omit<WriteOptions, "keepLease">): Promise<T>;
  /** Creates or replaces a record. Without options it has no TTL. @throws DuplicateError */
  put(record: T | Input, options?: WriteOptions): Promise<void>;
  /**
   * Replaces a record with the function's result, and returns it. Returns undefined if there is no
   * such record. Without options it keeps its TTL. @throws DuplicateError
   */
  update(id: Id, change: (record: T) => T, options?: WriteOptions): Promise<T | undefined>;
  /** Returns whether the record existed. */
  delete(id: Id): Promise<boolean>;
}
