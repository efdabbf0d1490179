/**
 * `holdfast/msgpack`: a codec for values that JSON cannot represent. It is a separate entry point
 * so that only its users load the library.
 */
// This entry of msgpackr needs no native addon, so it runs wherever the client does.
import { Packr } from "msgpackr/pack";
import type { Codec } from "./codec.ts";
import { InvalidUseError } from "./errors.ts";
import { isStandardSchema, type StandardSchema, withSchema } from "./schema.ts";

/**
 * A MessagePack codec for anything that `structuredClone` supports: dates, maps, sets, typed
 * arrays, bigints and cyclic objects. Each stored value is self-contained. Objects are written as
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
        return Uint8Array.from(packr.pack(value));
      } catch (error) {
        throw new InvalidUseError(`a value cannot be written as MessagePack: ${error instanceof Error ? error.message : String(error)}`);
      }
    },
    decode: (bytes) => packr.unpack(bytes),
    takesBytes: true,
  };
  return isStandardSchema(schema) ? withSchema(codec, schema) : (codec as Codec<T>);
}

function refuseFunction(): never {
  throw new Error("it contains a function");
}
