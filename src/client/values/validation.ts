/**
 * Decides what is stored for a value with a schema. A schema converts an input to an output, and
 * every read applies it to the stored value.
 *
 * Invariants:
 * 1. A write stores only bytes that read back as the output of its validation.
 * 2. A put stores that output. A schema that would reject it, or convert it again, fails the put.
 * 3. A write after a read stores only the changed fields (`changed-fields.ts`).
 * 4. A read returns the schema's output, with nothing attached to it.
 */

import { copyBytes } from "../../base/bytes/bytes.ts";
import { isError } from "../../base/is-error.ts";
import { InvalidUseError, UndecodableError } from "../errors.ts";
import type { Codec } from "./codec.ts";
import { fingerprint, isSameData } from "./fingerprint.ts";
import { type StandardSchema, validated } from "./schema.ts";

/** A property of a codec's functions, so that a codec which wraps them is not taken for it. */
const VALIDATION = Symbol.for("holdfast.schema");

/** A transform may derive a field from the clock, which can tick between two validations. */
const ATTEMPTS = 5;

/** The `decode` functions that neither keep nor modify their input, so it need not be copied. */
export const readsInPlace = new WeakSet<Codec<unknown>["decode"]>();

interface Validation<T> {
  readonly plain: Codec<unknown>;
  readonly convert: (input: unknown) => T;
}

export interface Written<T> {
  readonly stored: Uint8Array;
  /** As a read of `stored` would return it. */
  readonly record: T;
}

/** A record as a program has read it. */
export interface EarlierRead {
  readonly validation: Validation<unknown>;
  readonly stored: Uint8Array;
  /** See `changed-fields.ts`. */
  withChanges(given: unknown, output: unknown): unknown;
}

/** Adds validation to `codec`. A value that would fail to decode is rejected before it is written. */
export function withSchema<Output>(codec: Codec<unknown>, schema: StandardSchema<unknown, Output>): Codec<Output> {
  const { decode } = withCheck(codec, (value) => validated(schema, value));
  const validation = validationOf({ decode }) as Validation<Output>;
  const encode = Object.assign((value: Output) => write(validation, value).stored, { [VALIDATION]: validation });
  return { decode, encode, takesBytes: codec.takesBytes };
}

/** Like {@link withSchema}, but only reads, and writes after a read, use `check`. */
export function withCheck<Output>(codec: Codec<unknown>, check: (value: unknown) => Output): Codec<Output> {
  const inner = validationOf(codec);
  const validation = { plain: inner?.plain ?? codec, convert: inner ? (value: unknown) => check(inner.convert(value)) : check };
  const decode = (stored: Uint8Array): Output => validation.convert(validation.plain.decode(stored));
  if (readsInPlace.has(codec.decode)) readsInPlace.add(decode);
  return { ...codec, decode: Object.assign(decode, { [VALIDATION]: validation }) };
}

export function withoutSchema(codec: Codec<unknown>): Codec<unknown> {
  return validationOf(codec)?.plain ?? codec;
}

export function validationOf<T>(codec: Pick<Codec<T>, "decode">): Validation<T> | undefined {
  return Reflect.get(codec.decode, VALIDATION);
}

/**
 * Encodes a value. With a `reading` of the same record, it changes only the fields that differ.
 * @throws InvalidUseError
 */
export function written<T>(codec: Codec<T>, value: T, reading?: EarlierRead): Written<T> {
  const validation = validationOf(codec);
  if (validation !== undefined && (reading !== undefined || Reflect.get(codec.encode, VALIDATION) === validation))
    return write(validation, value, reading);
  const stored = codec.encode(value);
  try {
    return { stored, record: decodeShared(codec, stored) };
  } catch (error) {
    throw new UndecodableError("value", { cause: error });
  }
}

/** Decodes bytes that are still needed afterward. */
export function decodeShared<T>(codec: Codec<T>, shared: Uint8Array): T {
  return codec.decode(readsInPlace.has(codec.decode) ? shared : copyBytes(shared));
}

function read<T>({ plain, convert }: Validation<T>, stored: Uint8Array): T {
  return convert(decodeShared(plain, stored));
}

function write<T>(validation: Validation<T>, value: unknown, reading?: EarlierRead, attempt = 1): Written<T> {
  const given = validation.plain.encode(value);
  let record: T;
  try {
    record = read(validation, given);
  } catch (error) {
    throw new InvalidUseError(`the value does not match its schema: ${messageOf(error)}`);
  }
  const isAsGiven = isSame(value, record);
  try {
    const stored = isAsGiven ? given : encodeOutput(validation, record);
    if (reading === undefined) return { stored, record };
    // Rounding from milliseconds to seconds turns 20,000 into 20, and that into a stable 0.
    if (!isAsGiven) encodeOutput(reading.validation, read(reading.validation, reading.stored));
    const merged = reading.withChanges(value, record);
    return { stored: merged === record ? stored : encodeAs(validation, merged, record, keptFieldsError), record };
  } catch (error) {
    if (attempt === ATTEMPTS) throw error;
    return write(validation, value, reading, attempt + 1);
  }
}

function encodeOutput<T>(validation: Validation<T>, output: T): Uint8Array {
  return encodeAs(validation, output, output, conversionError);
}

/** Encodes `form`, which must read back as `output`. */
function encodeAs<T>(validation: Validation<T>, form: unknown, output: T, failure: (problem: string) => Error): Uint8Array {
  try {
    const stored = validation.plain.encode(form);
    if (isSame(read(validation, stored), output)) return stored;
  } catch (error) {
    throw failure(`a read would fail (${messageOf(error)})`);
  }
  throw failure("a read would return another value");
}

function conversionError(problem: string): Error {
  return new InvalidUseError(
    `a schema must accept its own output unchanged, but ${problem}; ` +
      "let the schema describe the stored value, and convert outside of it, after a read and before a write",
  );
}

function keptFieldsError(problem: string): Error {
  return new InvalidUseError(
    `the write keeps stored fields that the schema hides, and with them ${problem}; ` +
      "set a renamed field's old name to undefined, or put the record without reading it",
  );
}

function isSame(first: unknown, second: unknown): boolean {
  return isSameData(first, second) || fingerprint(first) === fingerprint(second);
}

function messageOf(error: unknown): string {
  return isError(error) ? error.message : String(error);
}
