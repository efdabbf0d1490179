/**
 * `holdfast/msgpack`: a codec for values that JSON cannot represent. It is a separate entry point
 * so that only its users load the library.
 */
// This entry of msgpackr also works without its native addon, so it runs wherever the client does.

import { Packr } from "msgpackr/pack";
import { utf8Bytes } from "../base/bytes/bytes.ts";
import { isError } from "../base/is-error.ts";
import { InvalidUseError } from "./errors.ts";
import type { Codec } from "./values/codec.ts";
import { isPlain, typeName } from "./values/fingerprint.ts";
import { isStandardSchema, type StandardSchema } from "./values/schema.ts";
import { setFormat } from "./values/stored-format.ts";
import { withSchema } from "./values/validation.ts";

/**
 * A MessagePack codec that keeps dates, maps, sets, typed arrays, bigints and cyclic objects. It
 * rejects values that would lose data. Each stored value is self-contained. Objects are written as
 * records, which are a `msgpackr` extension. Programs in other languages can read everything else.
 * @param schema a Standard Schema (zod, valibot and others). Invalid values are rejected on both
 * write and read.
 */
export function msgpack<Output>(schema: StandardSchema<unknown, Output>): Codec<Output>;
export function msgpack<T = unknown>(): Codec<T>;
export function msgpack<T>(schema?: StandardSchema<unknown, T>): Codec<T> {
  const packr = new Packr({ structuredClone: true, useRecords: true });
  // By default, msgpackr silently drops functions.
  Object.assign(packr, { writeFunction: refuseFunction });
  const codec: Codec<unknown> = {
    encode(value) {
      if (value === undefined) throw new InvalidUseError("undefined cannot be stored as a value");
      try {
        // Copy the result, because msgpackr reuses its buffer.
        const encoded = Uint8Array.from(packr.pack(value));
        rejectChanges(value, packr.unpack(encoded), new Set());
        return encoded;
      } catch (error) {
        throw new InvalidUseError(`a value cannot be written as MessagePack: ${isError(error) ? error.message : String(error)}`);
      }
    },
    decode: (bytes) => packr.unpack(bytes),
    takesBytes: true,
  };
  setFormat(codec, "msgpack");
  return isStandardSchema(schema) ? withSchema(codec, schema) : (codec as Codec<T>);
}

function refuseFunction(): never {
  throw new Error("it contains a function");
}

/** msgpackr reads longer strings with a `TextDecoder`, unless its native addon is loaded. */
const BYTES_WITH_MARK_MAX = 64;

function rejectChangedText(text: string): void {
  if (/\p{Surrogate}/u.test(text)) throw new Error("a string has half of a surrogate pair; call toWellFormed() on it");
  if (text.startsWith("\uFEFF") && utf8Bytes(text).length > BYTES_WITH_MARK_MAX)
    throw new Error("a string would lose its byte order mark; remove the mark, or store the text as bytes");
}

/** Compares a value with its decoded copy. Instances of other classes may become plain objects. */
function rejectChanges(value: unknown, copy: unknown, seen: Set<object>): void {
  if (typeof value === "string") rejectChangedText(value);
  if (typeof value !== "object" || value === null || seen.has(value)) return;
  seen.add(value);
  const type = typeName(value);
  if (type !== typeName(copy)) throw new Error(`a ${type} would be read as ${typeName(copy)}; convert it to plain data`);
  // msgpackr would store the result of toJSON, and sees no private fields.
  if (type === "Object" && !isPlain(value) && ("toJSON" in value || Object.keys(value).length === 0))
    throw new Error(`an instance of ${value.constructor?.name} would be read as something else; convert it to plain data`);
  if (type === "Map" || type === "Set") rejectChanges([...(value as Set<unknown>)], [...(copy as Set<unknown>)], seen);
  else if (Array.isArray(value)) for (const [index, item] of value.entries()) rejectChanges(item, (copy as unknown[])[index], seen);
  else if (type === "Object" || type === "Error") {
    for (const [name, field] of Object.entries(value)) {
      rejectChangedText(name);
      if (!Object.hasOwn(copy as object, name)) throw new Error(`the field ${name} would be lost; rename it, or use a Map`);
      rejectChanges(field, (copy as Record<string, unknown>)[name], seen);
    }
  }
}
