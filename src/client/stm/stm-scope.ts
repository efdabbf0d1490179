/** Lets a recipe read and write its own keys inside an `stm` function. */
import { bytesOfKey, concatBytes, equalBytes, type KeyString, utf8Bytes, utf8Text } from "../../base/bytes/bytes.ts";
import type { RecordClient } from "../concurrency/records.ts";
import { InvalidUseError } from "../errors.ts";
import type { Transaction, WriteOptions } from "./stm.ts";
import { type AdoptedRead, ATTEMPT, type Attempt, type StoredEntry } from "./stm-attempt.ts";

/** The argument of any `stm` function, whatever its codecs are. */
export type AnyTransaction = Pick<Transaction, "do">;

/** Its keys are relative to the recipe's client. */
export class StmScope {
  readonly attempt: Attempt<unknown, unknown>;
  /** The part of the recipe's namespace that the transaction's lacks. */
  readonly #offset: Uint8Array;
  readonly #namespaceLength: number;

  /** @throws InvalidUseError if the transaction cannot cover the client's keys */
  constructor(transaction: AnyTransaction, client: RecordClient) {
    const attempt = (transaction as { [ATTEMPT]?: Attempt<unknown, unknown> } | undefined)?.[ATTEMPT];
    if (attempt === undefined) throw new InvalidUseError("pass the transaction that stm gives to its function");
    const [outer, inner] = [attempt.client.coding.prefix, client.coding.prefix];
    if (attempt.client.caller !== client.caller || !equalBytes(inner.subarray(0, outer.length), outer))
      throw new InvalidUseError("stm cannot reach these keys; run it on their client, or on one from which that client is derived");
    if (attempt.isolation === "read-committed")
      throw new InvalidUseError('queues, counters and collections need an isolation other than "read-committed"');
    this.attempt = attempt;
    this.#offset = inner.subarray(outer.length);
    this.#namespaceLength = inner.length;
  }

  /**
   * Runs a recipe's call after the earlier ones. The transaction does not commit before its end.
   */
  inOrder<Result>(call: () => Promise<Result>): Promise<Result> {
    return this.attempt.calls.inOrder(call);
  }

  read(key: string): Promise<StoredEntry> {
    return this.attempt.stored(this.#key(key));
  }

  adopt(key: string, kv: AdoptedRead | undefined): void {
    this.attempt.adopt(this.#key(key), kv);
  }

  /**
   * The transaction runs again unless the key has this mod revision. Its value stays unknown, so a
   * conflict never touches the key: see stm-fairness.ts. Do not `read` it afterwards.
   */
  requireRevision(key: string, modRevision: number): void {
    this.attempt.adopt(this.#key(key), { modRevision } as AdoptedRead);
  }

  /** The stored key. */
  nameOf(key: string): KeyString {
    return this.attempt.nameOf(this.#key(key));
  }

  knows(key: string): boolean {
    return this.attempt.knows(this.#key(key));
  }

  preload(keys: readonly string[]): Promise<void> {
    return this.attempt.preload(keys.map((key) => this.#key(key)));
  }

  /** The transaction runs again if they change. */
  async keys(prefix: string): Promise<string[]> {
    const entries = await this.attempt.storedRange(this.#key(prefix), {});
    return entries.map(([name]) => this.#relative(name));
  }

  /** Up to `count`. The transaction runs again if a key is put there, but not if one is deleted. */
  async firstKeys(prefix: string, count: number): Promise<string[]> {
    return (await this.attempt.firstKeys(this.#key(prefix), count)).slice(0, count).map((name) => this.#relative(name));
  }

  /** The keys with the prefix that the transaction itself has put or deleted. */
  writtenKeys(prefix: string): string[] {
    const start = this.attempt.nameOf(this.#key(prefix));
    const end = start.length - 1;
    const keys: string[] = [];
    // A batch calls this for each record, and one character excludes most keys.
    for (const name of this.attempt.written) if (name[end] === start[end] && name.startsWith(start)) keys.push(this.#relative(name));
    return keys;
  }

  /** The transaction runs again if a key from `key` up to `end` is put after `revision`. */
  requireNoPuts(key: string, end: string, revision: number, length?: number): void {
    this.attempt.requireNoPuts(this.#key(key), this.#key(end), revision, length);
  }

  put(key: string, value: Uint8Array, lifetime?: WriteOptions): void {
    this.attempt.putStored(this.#key(key), value, lifetime);
  }

  delete(key: string): void {
    this.attempt.delete(this.#key(key));
  }

  #relative(name: KeyString): string {
    return utf8Text(bytesOfKey(name).subarray(this.#namespaceLength));
  }

  #key(key: string): string | Uint8Array {
    return this.#offset.length === 0 ? key : concatBytes([this.#offset, utf8Bytes(key)]);
  }
}
