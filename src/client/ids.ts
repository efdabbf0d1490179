/** Lease and member IDs. They are bigints, which `JSON.stringify` rejects. */
import { InvalidUseError } from "./errors.ts";

/** A lease: its ID, the decimal string that JSON has for the ID, or an object such as a `Lease`. */
export type LeaseInput = bigint | string | { readonly id: bigint | string };

/**
 * A member: its ID, a hexadecimal string such as `server.id`, the decimal string that JSON has for
 * the ID, or an object such as an entry of `members()`.
 */
export type MemberInput = bigint | string | { readonly id: bigint | string };

function unwrapped(input: unknown): unknown {
  return typeof input === "object" && input !== null && "id" in input ? input.id : input;
}

/** Returns 0n for undefined. A number is rejected, because it cannot hold 64 bits. */
export function leaseId(input: LeaseInput | undefined): bigint {
  if (input === undefined) return 0n;
  const id = unwrapped(input);
  if (typeof id === "bigint") return id;
  if (typeof id === "string" && /^-?\d{1,19}$/.test(id)) return BigInt(id);
  throw new InvalidUseError(`lease must be a lease ID (a bigint, such as lease.id), not ${describe(id)}`);
}

/** Returns the IDs that `input` can mean. A short string of digits has two readings. */
export function memberIds(input: MemberInput): readonly [bigint, ...bigint[]] {
  const id = unwrapped(input);
  if (typeof id === "bigint") return [id];
  const text = typeof id === "string" ? id : "";
  const decimal = /^\d{1,20}$/.test(text) && BigInt(text) < 2n ** 64n ? [BigInt(text)] : [];
  const [first, ...others] = /^[0-9a-f]{1,16}$/i.test(text) ? [BigInt(`0x${text}`), ...decimal] : decimal;
  if (first !== undefined) return [first, ...others];
  throw new InvalidUseError(`a member ID must be a bigint or a hexadecimal string such as server.id, not ${describe(id)}`);
}

export function describe(value: unknown): string {
  if (typeof value === "string") return JSON.stringify(value);
  return typeof value === "object" && value !== null ? "an object" : String(value);
}

/** Describes a value that should be a number. A string from a URL or a variable often looks like one. */
export function describeNumber(value: unknown): string {
  return typeof value === "string" ? `the string ${describe(value)}` : typeof value === "bigint" ? `the bigint ${value}` : describe(value);
}

function toJSON(this: object): object {
  // A program that defines its own format for bigints keeps it.
  if ("toJSON" in BigInt.prototype) return this;
  return mapFields(this, (field) => (typeof field === "bigint" ? String(field) : field));
}

const TO_JSON: PropertyDescriptor = { value: toJSON, writable: true, configurable: true };

/**
 * Makes `JSON.stringify` write the object's bigint fields as decimal strings, as etcd's JSON API
 * does. The method is not enumerable and the object stays plain, so comparisons do not notice it.
 */
export function stringifiable<T extends object>(object: T): T {
  return Object.defineProperty(object, "toJSON", TO_JSON);
}

/** Returns a copy of a response in which every object is {@link stringifiable}. */
export function stringifiableCopy<T>(value: T): T {
  if (typeof value !== "object" || value === null || ArrayBuffer.isView(value)) return value;
  return stringifiable(mapFields(value, stringifiableCopy)) as T;
}

function mapFields(object: object, map: (field: unknown) => unknown): object {
  if (Array.isArray(object)) return object.map((field) => map(field));
  return Object.fromEntries(Object.entries(object).map(([name, field]) => [name, map(field)]));
}
