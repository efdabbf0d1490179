/**
 * The keys that a selection covers.
 *
 * Invariant: a selection means what it says, or is rejected. Keys of different types have an order
 * in the store, but none that a caller could mean. So a bound only selects keys of its own type,
 * and a part or bound is rejected if all stored keys have another type in its position.
 */
import { isRpcError, RangeRequest } from "../../../api/index.ts";
import { compareBytes, utf8Bytes, utf8Text } from "../../../base/bytes/bytes.ts";
import { prefixEnd } from "../../coding.ts";
import { narrow } from "../../cursor-page.ts";
import { InvalidUseError } from "../../errors.ts";
import { type KeyPart, keyPath } from "../../key-path.ts";
import { op } from "../../txn.ts";
import type { WaitOptions } from "../session.ts";
import { endOf, listOf } from "./layout.ts";
import type { Stored } from "./stored.ts";
import type { KeyParts, RecordSelection } from "./types.ts";

export const RANGE_NAMES = { index: true, parts: true, from: true, before: true } as const;

/** The encodings of each type's parts lie between these texts. Strings come last. */
const TYPES = [
  { name: "date", from: "#0", end: "#A" },
  { name: "number", from: "#A", end: "#~" },
  { name: "boolean", from: "#~", end: "$" },
  { name: "string", from: "$", end: undefined },
] as const;
type PartType = (typeof TYPES)[number];

/** Undefined if the key has no further part. */
function typeAt(key: string, offset: number): PartType | undefined {
  const rest = key.slice(offset, offset + 2);
  return TYPES.find(({ from, end }) => rest >= from && (end === undefined || rest < end));
}

function typeOf(part: KeyPart): PartType {
  return typeAt(keyPath(part), 0) as PartType;
}

function keysOfType(prefix: string, { from, end }: PartType): [from: string, end: string] {
  return [prefix + from, end === undefined ? endOf(prefix) : prefix + end];
}

export function isWithin({ key: from, rangeEnd, countOnly }: RangeRequest, key: Uint8Array): boolean {
  return !countOnly && compareBytes(key, from) >= 0 && compareBytes(key, rangeEnd) < 0;
}

/** The order of the store, which differs from that of JavaScript's strings. */
export function compareKeys(a: string, b: string): number {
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
  /** It has neither parts nor bounds. */
  readonly isWhole: boolean;
  readonly #folder: string;
  readonly #isOfIds: boolean;
  readonly #parts: readonly KeyPart[];
  readonly #bounds: readonly (readonly KeyPart[])[];

  /** @throws InvalidUseError */
  constructor(folder: string, { parts = [], from, before }: RecordSelection, isOfIds = false) {
    if (!Array.isArray(parts)) throw new InvalidUseError("parts must be an array, such as [tenant]");
    const stem = folder + keyPath.prefix(...parts);
    this.stem = utf8Bytes(stem);
    this.request = RangeRequest.create({ key: this.stem, rangeEnd: prefixEnd(this.stem) });
    this.#folder = folder;
    this.#isOfIds = isOfIds;
    this.#parts = parts;
    this.#bounds = [from, before].filter((bound): bound is KeyParts => bound !== undefined).map(listOf);
    this.isWhole = parts.length + this.#bounds.length === 0;
    if (this.#bounds.length === 0) return;

    const [lower, upper] = [from, before].map((bound) => (bound === undefined ? undefined : stem + keyPath(...listOf(bound))));
    const [type, other = type] = this.#bounds.map(([first]) => typeOf(first as KeyPart)) as [PartType, PartType?];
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
    return this.#parts.length === 0 || this.#bounds.length > 0 || !this.#isOfIds ? undefined : this.#folder + keyPath(...this.#parts);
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

  /** The least of a record's entries in the range. A result has the record only there. */
  firstOf(entries: readonly string[]): string | undefined {
    return entries.filter((entry) => this.has(entry)).sort(compareKeys)[0];
  }

  /** A key that was found proves the types of the parts, and of each bound's first part. */
  #isProvenBy(found: readonly unknown[]): boolean {
    return this.isWhole || (found.length > 0 && this.#bounds.every((bound) => bound.length === 1));
  }

  /**
   * Compares the types of the parts and bounds with those of the stored keys.
   * @throws InvalidUseError
   */
  async requireTypes<T>({ client, provenTypes }: Stored<T>, found: readonly { key: Uint8Array }[], options: WaitOptions): Promise<void> {
    if (this.#isProvenBy(found)) return;
    const paths = (this.#bounds.length === 0 ? [[]] : this.#bounds).map((bound) => [...this.#parts, ...bound]);
    for (const path of paths)
      for (const [at, type] of path.map(typeOf).entries()) {
        const proof = `${this.#folder}${at} ${type.name}`;
        if (at <= this.#parts.length && provenTypes.has(proof)) continue;
        const prefix = this.#folder + keyPath.prefix(...path.slice(0, at));
        const firstOf = (from: string, end: string) => op.range(from, { end, limit: 1 });
        const probe = client.txn().do(firstOf(...keysOfType(prefix, type)), firstOf(`${prefix}#`, endOf(prefix)));
        // A role may cover only the selected keys.
        const probed = await probe
          .commit(options)
          .catch((error) => (isRpcError(error, "permission-denied") ? undefined : Promise.reject(error)));
        const [own, any] = probed?.results ?? [];
        if (own?.kvs[0] !== undefined) provenTypes.add(proof);
        else {
          // Pending records have no entries yet.
          const keys = [any?.kvs[0]?.key ?? "", ...found.map(({ key }) => utf8Text(key))].filter((key) => key.startsWith(prefix));
          const types = keys.flatMap((key) => typeAt(key, prefix.length) ?? []);
          if (types[0] !== undefined && !types.includes(type))
            throw new InvalidUseError(
              `the selection has a ${type.name} as part ${at + 1} of the key, where the records have a ${types[0].name}`,
            );
        }
      }
  }
}
