/** Reads a collection's stored records, outside of transactions. */
import { isRpcError, KvService } from "../../api/index.ts";
import { keyStringOf, utf8Bytes, utf8Text } from "../../base/bytes/bytes.ts";
import { EtcdError } from "../../base/errors.ts";
import { IndexKeys, StoredIndex } from "../../layouts/stored-index.ts";
import type { RecordClient } from "../concurrency/records.ts";
import type { CallOptions } from "../deadline.ts";
import { InvalidUseError, UndecodableError } from "../errors.ts";
import { readMany } from "../kv/many-keys.ts";
import { rangeRequest } from "../kv/requests.ts";
import { headerOf } from "../kv/results.ts";
import type { Codec } from "../values/codec.ts";
import { typeName } from "../values/fingerprint.ts";
import { decodeShared, validationOf, withoutSchema } from "../values/validation.ts";
import { warnOnce } from "../warning.ts";
import { exactPathOf } from "./key-range.ts";
import { endOf, type Index, type Layout, listOf, partsIn } from "./layout.ts";
import type { KeyParts, UndecodableRecord } from "./types.ts";

/** So many records with one key are reported. */
export const DUPLICATES_MAX = 100;
/** A call waits so long for an incomplete index. */
export const WAIT_MS = 15_000;
export const SCAN_PAGE = 1000;
const RESTARTS_MAX = 3;

export type ReadOptions = CallOptions & { readonly revision: number };

/** Whether the user lacks the permission or the space for a write. */
export function cannotWrite(error: unknown): boolean {
  return EtcdError.is(error) && ["permission-denied", "prefix-limit", "no-space"].includes(error.reason);
}

/** For requests at the revision of the first one, which a compaction can overtake. */
export async function despiteCompaction<Result>(read: (isFirst: boolean) => Promise<Result>): Promise<Result> {
  for (let restarts = 0; ; restarts++) {
    try {
      return await read(restarts === 0);
    } catch (error) {
      if (!isRpcError(error, "compacted") || restarts === RESTARTS_MAX) throw error;
    }
  }
}

export function hasInstant(id: KeyParts): boolean {
  return listOf(id).some((part) => typeof part === "object" && typeName(part) === "Temporal.Instant");
}

export class Stored<T> {
  readonly client: RecordClient;
  readonly layout: Layout<T>;
  /** The types that stored keys are known to have, by their position. */
  readonly provenTypes = new Set<string>();
  /** Identifies the collection among those of all namespaces. */
  readonly fullName: string;
  readonly #plain: Codec<unknown>;
  readonly #convert: (parsed: unknown) => T;
  /** By their registrations. The definition of an ID never changes. */
  readonly #indexes: Map<string, IndexKeys | Index>;

  constructor(client: RecordClient, layout: Layout<T>) {
    this.client = client;
    this.layout = layout;
    this.fullName = keyStringOf(client.coding.prefix) + layout.name;
    this.#plain = withoutSchema(layout.codec);
    this.#convert = validationOf(layout.codec)?.convert ?? ((parsed) => parsed as T);
    this.#indexes = new Map(layout.indexes.map((index) => [index.registration, index]));
  }

  /** The stored value without a schema. Undefined if the bytes are not in the codec's format. */
  parse(stored: Uint8Array): unknown {
    try {
      return this.#parse(stored);
    } catch {
      return undefined;
    }
  }

  #parse(stored: Uint8Array): unknown {
    return decodeShared(this.#plain, stored);
  }

  /** The schema may modify `parsed`. @throws UndecodableError with the record's key */
  decode(id: string, stored: Uint8Array, parsed?: unknown): T {
    try {
      return this.#convert(parsed ?? this.#parse(stored));
    } catch (cause) {
      const key = this.client.coding.nameOf(this.client.encodeKey(utf8Bytes(this.layout.records + id)));
      throw new UndecodableError("value", { cause, key });
    }
  }

  /** Undefined if the schema rejects the value. */
  decodable(stored: Uint8Array, parsed?: unknown): T | undefined {
    try {
      return this.#convert(parsed ?? this.#parse(stored));
    } catch {
      return undefined;
    }
  }

  undecodable(id: string, error: unknown): UndecodableRecord {
    return { key: this.layout.records + id, id: partsIn(id), error };
  }

  /** Takes the value at the ID's key. That key has only the millisecond of an instant. */
  hasId(stored: Uint8Array | undefined, id: KeyParts): boolean {
    if (stored === undefined || !hasInstant(id)) return stored !== undefined;
    const record = this.decodable(stored);
    // The caller reports or replaces an undecodable record.
    return record === undefined || exactPathOf(this.layout.idOf(record)) === exactPathOf(id);
  }

  warn(index: Index, problem: string): void {
    warnOnce("HOLDFAST_INDEX", `index ${index.name} of the collection ${this.layout.name}: ${problem}`);
  }

  /** Empty if the index cannot hold the value, which was then stored without this index. */
  entriesIn(index: Index, id: string, parsed: unknown): string[] {
    try {
      return index.keysOf(parsed).map((key) => index.entries + key + id);
    } catch (error) {
      this.warn(index, `it lacks a record, because ${(error as Error).message}; indexed() lists all such records`);
      return [];
    }
  }

  /** Undefined if the value cannot be parsed. Such a record keeps the entries that it has. */
  placeOf(index: Index, id: string, stored: Uint8Array): string[] | undefined {
    const parsed = this.parse(stored);
    if (parsed !== undefined) return this.entriesIn(index, id, parsed);
    this.warn(index, "the codec cannot parse a record; indexed() lists all such records");
    return undefined;
  }

  entriesOf(index: Index, id: string, stored: Uint8Array): string[] {
    return this.placeOf(index, id, stored) ?? [];
  }

  /**
   * An index of 0.10.0 has no definition, so only its keys are returned.
   * @throws InvalidUseError if this program cannot compute the index's entries
   */
  async registeredAs(registration: string, options: ReadOptions): Promise<IndexKeys | Index> {
    const known = this.#indexes.get(registration);
    if (known !== undefined) return known;
    const { root, registrations, name, format } = this.layout;
    const keys = new IndexKeys(root, registration.slice(registrations.length));
    const definition = await this.client.get(keys.definitionKey, options);
    const index = definition && StoredIndex.parse(root, keys, utf8Text(definition.value));
    if (definition !== undefined && index?.definition.format !== format) {
      const problem = index ? `is for the format ${index.definition.format}, but this program writes ${format}` : "is from a later release";
      const advice = `write with ${index ? "its codec" : "a program that declares it"}, or delete it with dropOtherIndexes()`;
      throw new InvalidUseError(`the index ${keys.name} of the collection ${name} ${problem}; ${advice}`);
    }
    this.#indexes.set(registration, index ?? keys);
    return index ?? keys;
  }

  /** Only pass them to {@link decode} and {@link parse}: they are not copied. */
  async values(ids: readonly string[], options: ReadOptions): Promise<(Uint8Array | undefined)[]> {
    const { client } = this;
    const keys = ids.map((id) => this.layout.records + id);
    if (keys.length === 1) return [(await client.get(keys[0] as string, options))?.value];
    return readMany(client.coding, client.caller, keys, options, (kv) => kv?.value);
  }

  /**
   * Reads the keys in a folder whose names follow `after`, up to and including `last`. The values
   * are not copied.
   */
  async folder(folder: string, { after, last, limit }: { after: string; last?: string | undefined; limit?: number }, options: ReadOptions) {
    const { coding, caller } = this.client;
    const end = last === undefined ? endOf(folder) : `${folder}${last}\0`;
    const request = rangeRequest(coding, `${folder}${after}\0`, { end, limit, revision: options.revision });
    const response = await caller.unary(KvService.range, request, options, "read");
    const offset = coding.key(folder).length;
    return {
      kvs: new Map(response.kvs.map((kv) => [utf8Text(kv.key.subarray(offset)), kv])),
      /** Undefined at the end of the folder. */
      last: response.more ? utf8Text(response.kvs.at(-1)?.key.subarray(offset) as Uint8Array) : undefined,
      revision: options.revision || headerOf(response).revision,
    };
  }

  /** Computes the wanted entries from all records, at one revision. */
  async scan(index: Index, isWanted: (entry: string) => boolean, options: ReadOptions): Promise<[entries: string[], revision: number]> {
    const entries: string[] = [];
    let { revision } = options;
    for (let after: string | undefined = ""; after !== undefined;) {
      const page = await this.folder(this.layout.records, { after, limit: SCAN_PAGE }, { ...options, revision });
      for (const [id, { value }] of page.kvs) entries.push(...this.entriesOf(index, id, value).filter(isWanted));
      ({ last: after, revision } = page);
    }
    return [entries, revision];
  }
}
