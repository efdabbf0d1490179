/**
 * Converts keys and values to and from their wire form, applying codecs, the namespace prefix and
 * range selection.
 */

import * as api from "../../api/index.ts";
import { concatBytes, copyBytes, EMPTY_BYTES, equalBytes, utf8Bytes, utf8Text } from "../../base/bytes/bytes.ts";
import { InvalidUseError, UndecodableError } from "../errors.ts";
import { stringifiable } from "../ids.ts";
import { type Codec, codecIn, decoderOf } from "./codec.ts";
import { CodecByKey } from "./typed-keys.ts";

/**
 * A key. Strings are encoded as UTF-8, bytes are used as they are, and other types use the codec.
 */
export type KeyInput<K> = K | string | Uint8Array;
/** A value. Bytes are used as they are, and other types use the codec. */
export type ValueInput<V> = V | Uint8Array;

/** A stored key with its value and metadata. */
export interface KeyValue<V = string, K = string> {
  readonly key: K;
  readonly value: V;
  /** The revision at which the key was most recently created. */
  readonly createRevision: number;
  /** The revision of the last modification. */
  readonly modRevision: number;
  /** 1 when the key is created, incremented by each put. */
  readonly version: number;
  /** The ID of the attached lease, or 0n if there is none. */
  readonly lease: bigint;
}

/** A key and its metadata, without the value. */
export type KeyInfo<K = string> = Omit<KeyValue<unknown, K>, "value" | "lease">;

/** Extends a key to a range. Set at most one option. With none, only the key itself is selected. */
export interface KeySelection<K = string> {
  /** Selects all keys with this prefix. An empty key selects all keys. */
  readonly prefix?: boolean | undefined;
  /** Selects the keys from the given key up to, but not including, this one. */
  readonly end?: KeyInput<K> | undefined;
  /** Selects all keys greater than or equal to the given key. */
  readonly fromKey?: boolean | undefined;
}

/** A key or range in wire form: see `rangeEnd` in the API. */
export interface KeyRange {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
}

const ZERO_BYTE = new Uint8Array(1);

/**
 * The first key after all keys with `prefix`. If there is none, a zero byte, which means "no end".
 */
export function prefixEnd(prefix: Uint8Array): Uint8Array {
  for (let length = prefix.length; length > 0; length -= 1) {
    const last = prefix[length - 1] as number;
    if (last === 0xff) continue;
    const end = copyBytes(prefix.subarray(0, length));
    end[length - 1] = last + 1;
    return end;
  }
  return ZERO_BYTE;
}

/**
 * Formats a lease ID as etcd's recipes do in keys: lowercase hexadecimal without padding, in two's
 * complement for negative IDs.
 */
export function hexLease(id: bigint): string {
  return BigInt.asUintN(64, id).toString(16);
}

const encoded = new WeakSet<Uint8Array>();

/** Marks bytes as encoded, so that even a codec with `takesBytes` does not encode them again. */
export function verbatim(bytes: Uint8Array): Uint8Array {
  encoded.add(bytes);
  return bytes;
}

export class Coding<V, K> {
  readonly values: Codec<V>;
  readonly keys: Codec<K>;
  /** The namespace prefix, prepended to every key. */
  readonly prefix: Uint8Array;
  readonly #decodeKey: (bytes: Uint8Array) => K;
  readonly #decodeValue: (bytes: Uint8Array) => V;

  constructor(values: Codec<V>, keys: Codec<K>, prefix: Uint8Array = EMPTY_BYTES) {
    this.values = values;
    this.keys = keys;
    this.prefix = prefix;
    this.#decodeKey = decoderOf(keys, "key");
    this.#decodeValue = decoderOf(values, "value");
  }

  /**
   * @throws RpcError `key-not-provided` for an empty key, which in a namespace would otherwise
   * address the prefix itself
   */
  key(input: KeyInput<K>): Uint8Array {
    const key = this.#encodeKey(input);
    if (key.length === 0) throw api.rpcError("key-not-provided");
    return this.prefix.length === 0 ? key : concatBytes([this.prefix, key]);
  }

  /** @param key the value's key, if known. It selects the schema in a typed namespace. */
  value(input: ValueInput<V>, key?: KeyInput<K>): Uint8Array {
    if (isBytes(input) && (this.values.takesBytes !== true || encoded.has(input))) return input;
    if (this.values instanceof CodecByKey && key !== undefined)
      return this.values.encodeFor(isBytes(key) ? utf8Text(key) : String(key), input);
    return this.values.encode(input as V);
  }

  range(input: KeyInput<K>, selection: KeySelection<K> | undefined): KeyRange {
    const { prefix = false, end, fromKey = false } = selection ?? {};
    if (!prefix && end === undefined && !fromKey) return { key: this.key(input), rangeEnd: EMPTY_BYTES };
    if (Number(prefix) + Number(fromKey) + Number(end !== undefined) > 1) {
      throw new InvalidUseError("specify only one of prefix, end and fromKey");
    }
    const raw = this.#encodeKey(input);
    const key = this.prefix.length === 0 ? raw : concatBytes([this.prefix, raw]);
    if (prefix) return key.length === 0 ? { key: ZERO_BYTE, rangeEnd: ZERO_BYTE } : { key, rangeEnd: prefixEnd(key) };
    const first = key.length === 0 ? ZERO_BYTE : key;
    if (end === undefined) return { key: first, rangeEnd: this.prefix.length === 0 ? ZERO_BYTE : prefixEnd(this.prefix) };
    const rawEnd = this.#encodeKey(end);
    if (rawEnd.length === 0) throw new InvalidUseError("the end of a range must not be empty; use fromKey");
    return { key: first, rangeEnd: this.prefix.length === 0 ? rawEnd : concatBytes([this.prefix, rawEnd]) };
  }

  keyOf(key: Uint8Array): K {
    try {
      return this.#decodeKey(this.prefix.length === 0 ? key : key.subarray(this.prefix.length));
    } catch (error) {
      throw new UndecodableError("key", { cause: (error as Error).cause, key: this.nameOf(key) });
    }
  }

  /** A stored key as it appears in an error message. */
  nameOf(key: Uint8Array): string {
    const { length } = this.prefix;
    // A transaction can add a job to a queue outside the namespace.
    return JSON.stringify(utf8Text(equalBytes(key.subarray(0, length), this.prefix) ? key.subarray(length) : key));
  }

  valueOf(value: Uint8Array): V {
    return this.#decodeValue(value);
  }

  /** Like {@link valueOf}, with the schema of the stored key in a typed namespace. */
  valueAt(stored: Uint8Array, value: Uint8Array): V {
    return this.values instanceof CodecByKey ? this.#valueFor(this.values, this.keyOf(stored), value) : this.#valueIn(stored, value);
  }

  /** The codec of a stored key's value. */
  codecAt(stored: Uint8Array): Codec<unknown> {
    return this.values instanceof CodecByKey ? this.values.codecFor(String(this.keyOf(stored))) : this.values;
  }

  /** Applies an operation's `codec` option. The operation's own type tracks the value type. */
  forOperation(options: object | undefined): Coding<V, K> {
    const codec = codecIn(options);
    return codec === undefined ? this : new Coding(codec as Codec<V>, this.keys, this.prefix);
  }

  pair(kv: api.KeyValue): KeyValue<V, K> {
    const key = this.keyOf(kv.key);
    return stringifiable({
      key,
      value: this.values instanceof CodecByKey ? this.#valueFor(this.values, key, kv.value) : this.#valueIn(kv.key, kv.value),
      createRevision: kv.createRevision,
      modRevision: kv.modRevision,
      version: kv.version,
      lease: kv.lease,
    });
  }

  pairOrNone(kv: api.KeyValue | undefined): KeyValue<V, K> | undefined {
    return kv === undefined ? undefined : this.pair(kv);
  }

  /** Returns the same codecs with `prefix` appended to the namespace. */
  below(prefix: string | Uint8Array): Coding<V, K> {
    const more = typeof prefix === "string" ? utf8Bytes(prefix) : prefix;
    // A pooled Buffer would keep its whole slab alive.
    return new Coding(this.values, this.keys, copyBytes(concatBytes([this.prefix, more])));
  }

  #valueIn(key: Uint8Array, value: Uint8Array): V {
    try {
      return this.#decodeValue(value);
    } catch (error) {
      throw new UndecodableError("value", { cause: (error as Error).cause, key: this.nameOf(key) });
    }
  }

  #valueFor(codec: CodecByKey, key: K, value: Uint8Array): V {
    try {
      return codec.codecFor(String(key)).decode(copyBytes(value)) as V;
    } catch (error) {
      throw new UndecodableError("value", { cause: error, key: JSON.stringify(key) });
    }
  }

  #encodeKey(input: KeyInput<K>): Uint8Array {
    if (typeof input === "string") return utf8Bytes(input);
    return isBytes(input) ? input : this.keys.encode(input as K);
  }
}

/**
 * Also matches byte arrays from another realm, unlike `instanceof`. Wider typed arrays do not
 * match.
 */
export function isBytes(value: unknown): value is Uint8Array {
  return ArrayBuffer.isView(value) && (value as Uint8Array).BYTES_PER_ELEMENT === 1;
}
