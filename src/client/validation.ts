/**
 * Decides what is stored for a value with a schema. A schema converts an input to an output, and
 * every read applies it to the stored value. An output is stable if it converts to itself.
 *
 * Invariant: a value reads back as it was validated.
 * 1. A write stores only bytes that read back as the output of its validation. These are the output
 *    itself if it is stable, and otherwise the input. Either form has the schema's defaults and
 *    lacks the fields that it strips, unless that would change the output.
 * 2. An output that is not stable is never written back, because the next read would convert it
 *    again. A copy that reaches a put outside of a transaction cannot be told from an input.
 * 3. An update keeps the stored fields that its schema strips. A newer program may need them.
 */

import { copyBytes, equalBytes } from "../base/bytes/bytes.ts";
import { isError } from "../base/is-error.ts";
import type { Codec } from "./codec.ts";
import { InvalidUseError } from "./errors.ts";
import { fingerprint, isSameData } from "./fingerprint.ts";
import { type StandardSchema, validated } from "./schema.ts";
import { editsToKeep, editsToward, type FieldEdit, markStripped } from "./stripped-fields.ts";

/** A property of the codec's `decode`, so that a codec which wraps it is not taken for it. */
const VALIDATION = Symbol.for("holdfast.validation");

/** A transform may derive a field from the clock, which can tick between two validations. */
const ENCODE_ATTEMPTS = 5;

type Change<T> = (record: T) => T | undefined;

interface Rewritten<T> {
  readonly value: T;
  readonly stored: Uint8Array;
}

/** Adds validation to `codec`. A value that would fail to decode is rejected before it is written. */
export function withSchema<Output>(codec: Codec<unknown>, schema: StandardSchema<unknown, Output>): Codec<Output> {
  const validation = new Validation(codec, (value) => validated(schema, value));
  return { decode: validation.decoder(), encode: (value) => validation.encode(value), takesBytes: codec.takesBytes };
}

/** Like {@link withSchema}, but only reads and updates use `check`. */
export function withCheck<Output>(codec: Codec<unknown>, check: (value: unknown) => Output): Codec<Output> {
  return { ...codec, decode: new Validation(codec, check).decoder() };
}

export function validationOf<T>(codec: Codec<T>): Validation<T> | undefined {
  return (codec.decode as { [VALIDATION]?: Validation<T> })[VALIDATION];
}

/**
 * Applies `change` to `record`, which is the decoded `stored`. Returns undefined if `change` does.
 * @throws InvalidUseError
 */
export function rewrite<T>(codec: Codec<T>, stored: Uint8Array, record: T, change: Change<T>): Rewritten<T> | undefined {
  const { encode, isAsStored } = validationOf(codec)?.prepare(stored, record) ?? {
    encode: (value: T) => codec.encode(value),
    isAsStored: true,
  };
  // A fingerprint is slow, so it is put off if a second read would give the same record.
  const before = isAsStored ? undefined : fingerprint(record);
  const value = change(record);
  if (value !== undefined) return { value, stored: encode(value) };
  if (fingerprint(record) === (before ?? fingerprint(codec.decode(copyBytes(stored))))) return undefined;
  throw new InvalidUseError("the function has modified the record but returned nothing; return the new record");
}

/**
 * For a transaction that puts a key after reading it.
 * @param forms the bytes that it has read, and those that it would store
 * @param returned the value of the first form, which saves its validation if it is as stored
 * @throws InvalidUseError if the schema takes its own output for an input with another meaning
 */
export function rejectWriteBack(codec: Codec<unknown>, forms: readonly Uint8Array[], returned?: unknown): void {
  const validation = validationOf(codec);
  if (forms.some((stored, at) => validation?.isAmbiguous(stored, at === 0 ? returned : undefined))) throw writeBackError();
}

function writeBackError(): InvalidUseError {
  return new InvalidUseError(
    "a value that was read cannot be written back, because its schema would convert it again; " +
      "put the schema's input without reading it first, or convert outside of the schema",
  );
}

function orUndefined<T>(compute: () => T): T | undefined {
  try {
    return compute();
  } catch {
    return undefined;
  }
}

/** Its subclass adds private fields to an existing object. */
class Adopter {
  constructor(object: object) {
    // biome-ignore lint/correctness/noConstructorReturn: the object becomes `this`
    return object;
  }
}

/** Marks the objects that reads have returned. A `WeakMap` made reads 10 % slower. */
class OutputMark extends Adopter {
  #reader: object | undefined;

  static set(value: unknown, reader: object): void {
    if (Object.isExtensible(value) && !(#reader in (value as object))) new OutputMark(value as object).#reader = reader;
  }

  static get(value: unknown): object | undefined {
    return typeof value === "object" && value !== null && #reader in value ? value.#reader : undefined;
  }
}

class Validation<Output> {
  readonly #codec: Codec<unknown>;
  readonly #convert: (input: unknown) => Output;
  /** The last result of `encode` that was stable. A transaction checks it right afterwards. */
  #lastStable: Uint8Array | undefined;

  constructor(codec: Codec<unknown>, convert: (input: unknown) => Output) {
    this.#codec = codec;
    this.#convert = convert;
  }

  decoder(): (stored: Uint8Array) => Output {
    const decode = (stored: Uint8Array): Output => {
      const output = this.#convert(this.#codec.decode(stored));
      OutputMark.set(output, this);
      return output;
    };
    return Object.assign(decode, { [VALIDATION]: this });
  }

  encode(value: unknown, attempt = 1): Uint8Array {
    const given = this.#codec.encode(value);
    const output = this.#validate(given);
    this.#lastStable = isSameData(value, output) ? given : this.#stableForm(output, given);
    if (this.#lastStable !== undefined) return this.#lastStable;
    if (OutputMark.get(value) === this && this.isAmbiguous(given)) throw writeBackError();
    const input = this.#codec.decode(given);
    const edits = editsToward(input, output);
    const [defaults, stripped] = [edits.filter((edit) => edit.value !== undefined), edits.filter((edit) => edit.value === undefined)];
    const readsBack = this.#readsAs(input, output);
    applyWhile(readsBack, defaults);
    applyWhile(readsBack, stripped);
    if (readsBack()) return this.#codec.encode(input);
    if (attempt < ENCODE_ATTEMPTS) return this.encode(value, attempt + 1);
    throw new InvalidUseError("the schema gives another result at each read; pass the fields that it would generate");
  }

  /** Returns the encoder for a changed `record`. Call it before the change, which may mutate `record`. */
  prepare(stored: Uint8Array, record: Output): { encode: (changed: Output) => Uint8Array; isAsStored: boolean } {
    const form = this.#stableForm(record, stored);
    const stripped = form === stored ? undefined : markStripped(this.#codec.decode(copyBytes(stored)), record);
    const encode = (changed: Output): Uint8Array => {
      const given = this.#codec.encode(changed);
      const output = this.#validate(given);
      // A record that was not stable may only become one that the schema leaves as it is.
      if (form === undefined && fingerprint(changed) !== fingerprint(output)) throw writeBackError();
      const stable = isSameData(changed, output) ? given : this.#stableForm(output, given);
      if (stable === undefined) throw writeBackError();
      if (stripped === undefined) return stable;
      const next = this.#codec.decode(stable);
      // A field that would change the output is not unknown: the schema reads it under another name.
      applyWhile(this.#readsAs(next, output), editsToKeep(next, changed, stripped));
      return this.#codec.encode(next);
    };
    return { encode, isAsStored: form === stored };
  }

  /** Whether the output of `stored` is also a valid input, but of another output. */
  isAmbiguous(stored: Uint8Array, known?: unknown): boolean {
    const differs = (): boolean => {
      if (known !== undefined && isSameData(this.#codec.decode(stored), known)) return false;
      const output = this.#read(copyBytes(stored));
      const again = this.#codec.encode(output);
      return !equalBytes(again, stored) && fingerprint(this.#read(again)) !== fingerprint(output);
    };
    return stored !== this.#lastStable && orUndefined(differs) === true;
  }

  #read(stored: Uint8Array): Output {
    return this.#convert(this.#codec.decode(stored));
  }

  #validate(given: Uint8Array): Output {
    try {
      return this.#read(given);
    } catch (error) {
      throw new InvalidUseError(`the value does not match its schema: ${isError(error) ? error.message : String(error)}`);
    }
  }

  /** The encoded output, if it is stable. That is `source` itself if the schema has changed nothing. */
  #stableForm(output: Output, source: Uint8Array): Uint8Array | undefined {
    return orUndefined(() => {
      const encoded = this.#codec.encode(output);
      if (equalBytes(encoded, source)) return source;
      return fingerprint(this.#read(encoded)) === fingerprint(output) ? encoded : undefined;
    });
  }

  /** Returns a test of whether `form`, as edited by then, reads back as `output`. */
  #readsAs(form: unknown, output: Output): () => boolean {
    const expected = fingerprint(output);
    return () => orUndefined(() => fingerprint(this.#read(this.#codec.encode(form)))) === expected;
  }
}

/** Applies those edits after which `holds` is true. Bisecting by name keeps large values cheap. */
function applyWhile(holds: () => boolean, edits: readonly FieldEdit[]): void {
  if (edits.length === 0) return;
  const undo = edits.map(apply);
  if (holds()) return;
  for (const edit of undo) apply(edit);
  const names = [...new Set(edits.map(({ name }) => name))];
  if (names.length === 1) return;
  const half = new Set(names.slice(0, names.length >> 1));
  for (const isFirst of [true, false])
    applyWhile(
      holds,
      edits.filter(({ name }) => half.has(name) === isFirst),
    );
}

/** Returns the inverse edit. The name may be `__proto__`, so the field is defined, not assigned. */
function apply({ holder, name, value }: FieldEdit): FieldEdit {
  const before: unknown = Object.getOwnPropertyDescriptor(holder, name)?.value;
  if (value === undefined) Reflect.deleteProperty(holder, name);
  else Object.defineProperty(holder, name, { value, enumerable: true, writable: true, configurable: true });
  return { holder, name, value: before };
}
