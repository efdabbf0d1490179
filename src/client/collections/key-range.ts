/**
 * The keys that a selection covers.
 *
 * Invariant: a selection means what it says, or is rejected. Keys of different types have an order
 * in the store, but none that a caller could mean. So a bound only selects keys of its own type,
 * and a part or bound is rejected if all stored keys have another type in its position.
 */
import { isRpcError, RangeRequest } from "../../api/index.ts";
import { compareBytes, utf8Bytes, utf8Text } from "../../base/bytes/bytes.ts";
import { closed, encodePart, encodeTime, STRING_END } from "../../layouts/key-parts.ts";
import { END_OF_PARTS, valueAt } from "../../layouts/stored-index.ts";
import type { WaitOptions } from "../concurrency/session.ts";
import { InvalidUseError } from "../errors.ts";
import { narrow } from "../kv/cursor-page.ts";
import { op } from "../kv/txn.ts";
import { prefixEnd } from "../values/coding.ts";
import { typeName } from "../values/fingerprint.ts";
import { checkedPart, type KeyPart, keyPath } from "../values/key-path.ts";
import { endOf, type Index, listOf } from "./layout.ts";
import type { Stored } from "./stored.ts";
import type { KeyParts, RecordPageOptions, RecordSelection } from "./types.ts";

export const RANGE_NAMES = { index: true, parts: true, from: true, before: true } as const;

/** The encodings of each type's parts lie between these texts. Strings come last. */
const TYPES = [
  { name: "date", from: "#0", end: "#A" },
  { name: "number", from: "#A", end: "#~" },
  { name: "boolean", from: "#~", end: "$" },
  { name: "string", from: "$", end: undefined },
] as const;
/** JSON stores a date as a text of fixed length, which an index without a mark keeps. */
const DATE_TEXT = { name: "date", from: "0", end: ":" } as const;
type PartType = (typeof TYPES)[number] | typeof DATE_TEXT;

interface Part {
  readonly text: string;
  readonly type: PartType;
}

/** Undefined if the key has no further part. */
function typeAt(key: string, offset: number): PartType | undefined {
  const rest = key.slice(offset, offset + 2);
  return TYPES.find(({ from, end }) => rest >= from && (end === undefined || rest < end));
}

/** Encodes the parts as the index does, from position `first` on. @throws InvalidUseError */
function encoded(index: Index | undefined, parts: readonly KeyPart[], first = 0): Part[] {
  return parts.map((part, at) => {
    const isMarked = index?.parts[first + at]?.isTime === true;
    const isTime = typeof part === "object" && ["Date", "Temporal.Instant"].includes(typeName(part));
    const text = checkedPart((one) => (isMarked || isTime ? encodeTime(one) : undefined) ?? encodePart(one), part);
    if (isTime && !isMarked && index?.definition.format === "json") return { text: text.slice(1), type: DATE_TEXT };
    return { text, type: typeAt(text || STRING_END, 0) as PartType };
  });
}

function prefixOf(parts: readonly Part[]): string {
  return parts.map(({ text }) => closed(text)).join("");
}

/** As `keyPath`, but an instant keeps all its digits. */
function pathOf(parts: readonly Part[]): string {
  if (parts.length === 0) throw new InvalidUseError("a key needs at least one part");
  return prefixOf(parts.slice(0, -1)) + (parts.at(-1)?.text || STRING_END);
}

/** Differs from the ID's `keyPath` if an instant in it is finer than a millisecond. */
export function exactPathOf(id: KeyParts): string {
  return pathOf(encoded(undefined, listOf(id)));
}

export function tooFineError(): InvalidUseError {
  const remedy = 'call round({ smallestUnit: "millisecond", roundingMode: "floor" }), and add another part to keep IDs distinct';
  return new InvalidUseError(`an instant in an ID must be a whole millisecond; ${remedy}`);
}

/** The prefix of the entries with exactly this key. @throws InvalidUseError */
export function entriesWith(index: Index, key: KeyParts): string {
  try {
    const [parts, { length }] = [encoded(index, listOf(key)), index.parts];
    if (parts.length !== length) throw new Error(`it has ${parts.length} parts instead of ${length}`);
    return index.entries + prefixOf(parts) + END_OF_PARTS;
  } catch (error) {
    throw new InvalidUseError(`a key of the index ${index.name} is invalid: ${(error as Error).message}`);
  }
}

function keysOfType(prefix: string, { from, end }: PartType): [from: string, end: string] {
  return [prefix + from, end === undefined ? endOf(prefix) : prefix + end];
}

export function isWithin({ key: from, rangeEnd, countOnly }: RangeRequest, key: Uint8Array): boolean {
  return !countOnly && compareBytes(key, from) >= 0 && compareBytes(key, rangeEnd) < 0;
}

/** The order of the store, which differs from that of JavaScript's strings. */
function compareKeys(a: string, b: string): number {
  return compareBytes(utf8Bytes(a), utf8Bytes(b));
}

/**
 * An argument that is accidentally absent or empty must not widen a bulk call.
 * @throws InvalidUseError
 */
export function requireExplicit(call: string, selection: RecordSelection): void {
  const isObject = Object.prototype.toString.call(selection) === "[object Object]";
  if (!isObject) throw new InvalidUseError(`${call} needs a selection; pass {} for all records`);
  for (const name of ["index", "parts", "from", "before"] as const)
    if (name in selection && selection[name] === undefined)
      throw new InvalidUseError(`${name} is undefined in the selection of ${call}; leave it out to select more records`);
  if (selection.parts?.length === 0 && (selection.from ?? selection.before) === undefined)
    throw new InvalidUseError(`parts is empty in the selection of ${call}; leave it out to select all records`);
}

export class KeyRange {
  /** The prefix of the keys that have the selection's parts, and more. */
  readonly stem: Uint8Array;
  readonly request: RangeRequest;
  readonly #folder: string;
  readonly #index: Index | undefined;
  readonly #direction: number;
  readonly #parts: readonly Part[];
  readonly #bounds: readonly (readonly Part[])[];

  /** Without `index`, the keys in `folder` are IDs. @throws InvalidUseError */
  constructor(folder: string, index: Index | undefined, { parts = [], from, before, descending }: RecordPageOptions) {
    if (!Array.isArray(parts)) throw new InvalidUseError("parts must be an array, such as [tenant]");
    this.#parts = encoded(index, parts);
    const stem = folder + prefixOf(this.#parts);
    if (index === undefined && stem !== folder + keyPath.prefix(...parts)) throw tooFineError();
    this.stem = utf8Bytes(stem);
    this.request = RangeRequest.create({ key: this.stem, rangeEnd: prefixEnd(this.stem) });
    this.#folder = folder;
    this.#index = index;
    this.#direction = descending === true ? -1 : 1;
    const bounds = [from, before].map((bound) => (bound === undefined ? undefined : encoded(index, listOf(bound), parts.length)));
    this.#bounds = bounds.filter((bound) => bound !== undefined);
    if (this.#bounds.length === 0) return;

    const [lower, upper] = bounds.map((bound) => bound && stem + pathOf(bound));
    const [type, other = type] = this.#bounds.map(([first]) => first?.type) as [PartType, PartType?];
    if (type !== other) throw new InvalidUseError(`from is a ${type.name} and before a ${other.name}; they must have the same type`);
    const [first, end] = keysOfType(stem, type);
    narrow(this.request, { boundary: utf8Bytes(lower ?? first), isUp: true });
    narrow(this.request, { boundary: utf8Bytes(upper ?? end), isUp: false });
  }

  /**
   * The ID that consists of just the parts, if it is selected. No other key lies between it and
   * the stem.
   */
  get exactKey(): string | undefined {
    return this.#parts.length === 0 || this.#bounds.length > 0 || this.#index !== undefined
      ? undefined
      : this.#folder + pathOf(this.#parts);
  }

  /** Its bounds exclude each other. */
  get isEmpty(): boolean {
    return this.request.countOnly;
  }

  get end(): string {
    return utf8Text(this.request.rangeEnd);
  }

  /** Calls `read` with the first key. A role may cover only the keys below the stem. */
  async fromStart<Result>(read: (start: string) => Promise<Result>): Promise<Result> {
    try {
      return await read(this.exactKey ?? utf8Text(this.request.key));
    } catch (error) {
      if (this.exactKey === undefined || !isRpcError(error, "permission-denied")) throw error;
      return read(utf8Text(this.stem));
    }
  }

  has(key: string): boolean {
    return key === this.exactKey || isWithin(this.request, utf8Bytes(key));
  }

  /** Compares two keys in the order of the selection. */
  compare(a: string, b: string): number {
    return this.#direction * compareKeys(a, b);
  }

  /** The first of a record's entries in that order. A result has the record only there. */
  firstOf(entries: readonly string[]): string | undefined {
    return entries.filter((entry) => this.has(entry)).sort((a, b) => this.compare(a, b))[0];
  }

  /** A key that was found proves the types of the parts, and of each bound's first part. */
  #isProvenBy(found: readonly unknown[]): boolean {
    return this.#parts.length + this.#bounds.length === 0 || (found.length > 0 && this.#bounds.every((bound) => bound.length === 1));
  }

  /**
   * Compares the types of the parts and bounds with those of the stored keys.
   * @throws InvalidUseError
   */
  async requireTypes<T>(stored: Stored<T>, found: readonly { key: Uint8Array }[], options: WaitOptions): Promise<void> {
    const { client, provenTypes } = stored;
    const paths = (this.#bounds.length === 0 ? [[]] : this.#bounds).map((bound) => [...this.#parts, ...bound]);
    if (found[0] !== undefined) await this.#rejectTextForDate(stored, paths, utf8Text(found[0].key), options);
    if (this.#isProvenBy(found)) return;
    for (const path of paths)
      for (const [at, { type }] of path.entries()) {
        const proof = `${this.#folder}${at} ${type.name}`;
        if (at <= this.#parts.length && provenTypes.has(proof)) continue;
        const prefix = this.#folder + prefixOf(path.slice(0, at));
        const firstOf = (from: string, end: string) => op.range(from, { end, limit: 1 });
        const probe = client.txn().do(firstOf(...keysOfType(prefix, type)), firstOf(`${prefix}#`, endOf(prefix)));
        const probed = await probe.commit(options).catch(unlessDenied);
        const [own, any] = probed?.results ?? [];
        if (own?.kvs[0] !== undefined) {
          await this.#rejectTextForDate(stored, paths, own.kvs[0].key, options);
          provenTypes.add(proof);
        } else {
          // Pending records have no entries yet.
          const keys = [any?.kvs[0]?.key ?? "", ...found.map(({ key }) => utf8Text(key))].filter((key) => key.startsWith(prefix));
          const typeOf = (key: string) => (type === DATE_TEXT && /^\d/.test(key.slice(prefix.length)) ? type : typeAt(key, prefix.length));
          const types = keys.flatMap((key) => typeOf(key) ?? []);
          if (types[0] !== undefined && !types.includes(type)) throw typeError(type.name, at, types[0].name);
        }
      }
  }

  /** In the keys, a date's text looks like any string. Only the schema can tell them apart. */
  async #rejectTextForDate<T>(stored: Stored<T>, paths: readonly Part[][], entry: string, options: WaitOptions): Promise<void> {
    const index = this.#index;
    if (index === undefined || !entry.includes(`Z${STRING_END}/`)) return;
    for (const [at, { names }] of index.parts.entries()) {
      const proof = `${this.#folder}${at} no date`;
      if (!paths.some((path) => path[at]?.type.name === "string") || stored.provenTypes.has(proof)) continue;
      const [value] = (await stored.values([index.split(entry)[1]], { ...options, revision: 0 }).catch(unlessDenied)) ?? [];
      const [field] = [valueAt(value && stored.decodable(value), names)].flat();
      if (typeName(field) === "Date") throw typeError("string", at, "date");
      if (field !== undefined) stored.provenTypes.add(proof);
    }
  }
}

/** A role may cover only the selected keys. */
function unlessDenied(error: unknown): undefined {
  if (!isRpcError(error, "permission-denied")) throw error;
}

function typeError(given: string, at: number, stored: string): InvalidUseError {
  return new InvalidUseError(`the selection has a ${given} as part ${at + 1} of the key, where the records have a ${stored}`);
}
