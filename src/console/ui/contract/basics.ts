/** The types that the calls of all pages share. See `../contract.ts`. */

/** A 64-bit integer in decimal. */
export type Int64 = string;
/** Base64-encoded bytes; "" if empty. */
export type Bytes = string;
/** Milliseconds since the Unix epoch, by this member's clock. */
export type Time = number;
/** An opaque pagination cursor. */
export type Next = string;

export interface AtRevision {
  /** The revision that the response was read at. */
  readonly revision: Int64;
}

export interface Page extends AtRevision {
  readonly next?: Next;
}

/** A key's state at some revision. */
export interface KeyRow {
  readonly key: Bytes;
  readonly createRevision: Int64;
  readonly modRevision: Int64;
  readonly version: Int64;
  /** Absent if the key has no lease. */
  readonly lease?: Int64;
  /** The size of the whole value in bytes. */
  readonly size: number;
  /** The start of the value, if requested. Omitted once the response holds 1 MB of values. */
  readonly value?: Bytes;
}
