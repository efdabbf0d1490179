/** A namespace with known keys, each with its own value schema. */
import type { EtcdClient } from "../client.ts";
import { InvalidUseError } from "../errors.ts";
import type { GetOptions, PutOptions } from "../kv/requests.ts";
import type { PutResult } from "../kv/results.ts";
import type { View, ViewOptions } from "../watches/view.ts";
import { type Codec, json, utf8 } from "./codec.ts";
import type { KeyValue } from "./coding.ts";
import type { InputOf, OutputOf, StandardSchema } from "./schema.ts";
import { withSchema } from "./validation.ts";

/** Schemas by key, relative to the namespace. */
export type Schemas = Readonly<Record<string, StandardSchema>>;

type KeyOf<S extends Schemas> = keyof S & string;
type AnyOutput<S extends Schemas> = OutputOf<S[KeyOf<S>]>;

/**
 * A client for a namespace with known keys. `get` returns the output type of the key's schema, and
 * `put` accepts its input type. Keys without a schema, such as those written by a newer version of
 * the program, are read without validation and cannot be written.
 */
export interface TypedKeysClient<S extends Schemas>
  extends Omit<
    EtcdClient<AnyOutput<S>>,
    "get" | "put" | "view" | "getMany" | "namespace" | "withKeys" | "withTextKeys" | "encodeValue" | "decodeValue"
  > {
  get<Key extends KeyOf<S>>(key: Key, options?: GetOptions): Promise<KeyValue<OutputOf<S[Key]>> | undefined>;
  put<Key extends KeyOf<S>>(key: Key, value: InputOf<S[Key]>, options?: PutOptions): Promise<PutResult<AnyOutput<S>, string>>;
  /** Returns a live copy of all or part of the namespace. */
  view(key?: string, options?: ViewOptions): TypedKeysView<S>;
  getMany<const Keys extends readonly KeyOf<S>[]>(
    keys: Keys,
    options?: GetOptions,
  ): Promise<{ -readonly [I in keyof Keys]: KeyValue<OutputOf<S[Keys[I]]>> | undefined }>;
}

export interface TypedKeysView<S extends Schemas> extends Omit<View<AnyOutput<S>>, "get"> {
  get<Key extends KeyOf<S>>(key: Key): KeyValue<OutputOf<S[Key]>> | undefined;
}

/** A codec that selects the schema by key. */
export class CodecByKey implements Codec<unknown> {
  readonly #codecs: ReadonlyMap<string, Codec<unknown>>;
  readonly #others: Codec<unknown>;
  readonly takesBytes: boolean | undefined;

  /** @param values the client's value codec. The text codec is replaced by JSON. */
  constructor(values: Codec<unknown>, schemas: Schemas) {
    this.#others = values === utf8 ? json() : values;
    this.takesBytes = this.#others.takesBytes;
    this.#codecs = new Map(Object.entries(schemas).map(([key, schema]) => [key, withSchema(this.#others, schema)]));
  }

  encode(value: unknown): Uint8Array {
    return this.#others.encode(value);
  }

  decode(bytes: Uint8Array): unknown {
    return this.#others.decode(bytes);
  }

  /** @throws InvalidUseError if the value is invalid or the key has no schema */
  encodeFor(key: string, value: unknown): Uint8Array {
    const codec = this.#codecs.get(key);
    if (codec === undefined) throw new InvalidUseError(`no schema was given for the key ${JSON.stringify(key)}`);
    return codec.encode(value);
  }

  codecFor(key: string): Codec<unknown> {
    return this.#codecs.get(key) ?? this.#others;
  }
}
