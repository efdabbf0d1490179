/** Codecs convert keys and values between bytes and application types. */

import { copyBytes, utf8Bytes, utf8TextStrict } from "../../base/bytes/bytes.ts";
import { isError } from "../../base/is-error.ts";
import { InvalidUseError, UndecodableError } from "../errors.ts";
import { isPlain, typeName } from "./fingerprint.ts";
import { isStandardSchema, type StandardSchema } from "./schema.ts";
import { setFormat } from "./stored-format.ts";
import { decodeShared, readsInPlace, withCheck, withSchema } from "./validation.ts";

/**
 * Converts between bytes and `T`. `decode(encode(x))` must equal `x`, and `decode` should throw for
 * invalid bytes.
 */
export interface Codec<T> {
  encode(value: T): Uint8Array;
  /** Receives a private copy of the bytes, which it may keep or modify. */
  decode(bytes: Uint8Array): T;
  /**
   * If true, `Uint8Array` values are encoded like any other. Otherwise they bypass the codec and
   * are stored as they are.
   */
  readonly takesBytes?: boolean | undefined;
}

/** Replaces the client's value codec, and any schema, for one operation of a transaction. */
export interface CodecOption<T> {
  readonly codec: Codec<T>;
}

/** @throws InvalidUseError if the `codec` option is set to anything but a codec */
export function codecIn(options: object | undefined): Codec<unknown> | undefined {
  const codec = (options as Partial<CodecOption<unknown>> | undefined)?.codec;
  if (codec === undefined) return undefined;
  // Some schemas have methods with a codec's names.
  if (isStandardSchema(codec)) throw new InvalidUseError("codec must not be a schema; pass json(schema)");
  if (typeof codec?.encode === "function" && typeof codec.decode === "function") return codec;
  throw new InvalidUseError(`codec must have encode and decode methods, as utf8 and json() do, but it is ${describe(codec)}`);
}

/** UTF-8 strings. Invalid UTF-8 is rejected rather than replaced. */
export const utf8: Codec<string> = {
  encode(value) {
    // Untyped programs can pass anything.
    if (typeof value !== "string") throw new InvalidUseError(`a key or value must be a string or bytes, not ${describe(value)}`);
    return utf8Bytes(value);
  },
  decode(bytes) {
    const text = utf8TextStrict(bytes);
    if (text === undefined) throw new UndecodableError("value");
    return text;
  },
};

function describe(value: unknown): string {
  return value === null || value === undefined ? String(value) : `${typeof value === "object" ? "an" : "a"} ${typeof value}`;
}

/** Raw bytes. */
export const bytes: Codec<Uint8Array> = {
  encode: (value) => value,
  decode: copyBytes,
};

readsInPlace.add(utf8.decode).add(bytes.decode);

/**
 * JSON validated with a Standard Schema (zod, valibot and others). Invalid values are rejected on
 * both write and read.
 */
export function json<Output>(schema: StandardSchema<unknown, Output>): Codec<Output>;
/**
 * JSON. It rejects what it would lose, such as NaN, functions, maps, promises and errors. A value
 * with `toJSON` is stored as that method's result.
 * @param check validates the parsed value and returns it typed, or throws. Without it, the type is
 * not checked.
 */
export function json<T = unknown>(check?: (parsed: unknown) => T): Codec<T>;
export function json<T>(check?: ((parsed: unknown) => T) | StandardSchema<unknown, T>): Codec<T> {
  // Test for a schema first, because some schemas are also functions.
  if (isStandardSchema(check)) return withSchema(json(), check as StandardSchema<unknown, T>);
  const plain: Codec<unknown> = {
    encode(value) {
      const text = stringify(value);
      if (text === undefined) throw new InvalidUseError(`${describe(value)} cannot be encoded as JSON`);
      return utf8Bytes(text);
    },
    decode: (encoded) => JSON.parse(utf8.decode(encoded)),
  };
  setFormat(plain, "json");
  readsInPlace.add(plain.decode);
  return check === undefined ? (plain as Codec<T>) : withCheck(plain, check);
}

function stringify(value: unknown): string | undefined {
  try {
    // This rejects cycles first. A replacer would be several times slower than a second pass.
    const text: string | undefined = JSON.stringify(value);
    if (text !== undefined) rejectLoss(value);
    return text;
  } catch (error) {
    const problem = isError(error) ? error.message : String(error);
    throw new InvalidUseError(`a value cannot be encoded as JSON: ${problem}; convert it, or use the msgpack codec`);
  }
}

function rejectLoss(given: unknown): void {
  // A valid date needs no second call of its slow `toJSON`.
  if (typeof given === "string" || (given?.constructor === Date && !Number.isNaN(Number(given)))) return;
  const toJSON = (given as { toJSON?: unknown } | null | undefined)?.toJSON;
  const value: unknown = typeof toJSON === "function" ? toJSON.call(given) : given;
  if (value === null && given !== null && typeName(given) === "Date") throw new Error("an invalid Date would become null");
  if (typeof value === "number" && !Number.isFinite(value)) throw new Error(`${value} would become null`);
  if (typeof value === "function" || typeof value === "symbol") throw new Error(`a ${typeof value} would be lost`);
  if (typeof value !== "object" || value === null) return;
  if (Array.isArray(value)) {
    for (const item of value) {
      if (item === undefined) throw new Error("undefined in an array would become null");
      rejectLoss(item);
    }
    return;
  }
  const fields = Object.values(value);
  if (value.constructor !== Object && (typeName(value) !== "Object" || (fields.length === 0 && !isPlain(value))))
    throw new Error(`an instance of ${value.constructor?.name ?? typeName(value)} would lose its content`);
  for (const field of fields) rejectLoss(field);
}

/**
 * Wraps `codec.decode` for shared buffers, and converts every failure to an
 * {@link UndecodableError}.
 */
export function decoderOf<T>(codec: Codec<T>, what: "key" | "value"): (bytes: Uint8Array) => T {
  return (shared) => {
    try {
      return decodeShared(codec, shared);
    } catch (error) {
      throw new UndecodableError(what, { cause: error });
    }
  };
}
