import { type RpcError, type RpcErrorReason, rpcError } from "../api/index.ts";
import { type KeyString, keyStringOf } from "../base/bytes/bytes.ts";
import { endOf } from "../base/bytes/range-end.ts";
import { type KeyInterval, KeyIntervals } from "./key-intervals.ts";

/**
 * One caller's key permissions at one auth revision: a readable and a writable key set, or
 * everything, or nothing with a reason. A failed check throws that reason. As everywhere in the
 * API, an empty `rangeEnd` means the single key, and a zero byte means all keys from `key` on.
 */
export class Permissions {
  /** True when no check can fail, so the request need not be traversed. */
  readonly unlimited: boolean;
  readonly #refusal: RpcErrorReason;
  readonly #read: KeyIntervals;
  readonly #write: KeyIntervals;

  private constructor(unlimited: boolean, refusal: RpcErrorReason, read: KeyIntervals, write: KeyIntervals) {
    this.unlimited = unlimited;
    this.#refusal = refusal;
    this.#read = read;
    this.#write = write;
  }

  /** Authentication is off, or the caller has the role root. */
  static readonly everything: Permissions = new Permissions(true, "permission-denied", new KeyIntervals([]), new KeyIntervals([]));

  /** Every check fails with `refusal`. */
  static nothing(refusal: RpcErrorReason): Permissions {
    return new Permissions(false, refusal, new KeyIntervals([]), new KeyIntervals([]));
  }

  static of(read: readonly KeyInterval[], write: readonly KeyInterval[]): Permissions {
    return new Permissions(false, "permission-denied", new KeyIntervals(read), new KeyIntervals(write));
  }

  requireRead(key: Uint8Array, rangeEnd: Uint8Array): void {
    if (!this.unlimited && !selects(this.#read, key, rangeEnd)) throw rpcError(this.#refusal);
  }

  requireWrite(key: Uint8Array, rangeEnd: Uint8Array): void {
    if (!this.unlimited && !selects(this.#write, key, rangeEnd)) throw rpcError(this.#refusal);
  }

  /** Why [start, end) may not be read, or the key `start` without an end. Undefined if it may. */
  readDenial(start: KeyString, end: KeyString | undefined): RpcError | undefined {
    const isAllowed = this.unlimited || (end === undefined ? this.#read.has(start) : this.#read.covers(start, end));
    return isAllowed ? undefined : rpcError(this.#refusal);
  }

  /** The readable parts of [start, end), in order. It throws if there is none. */
  readableParts(start: KeyString, end: KeyString): [KeyString, KeyString][] {
    const parts: [KeyString, KeyString][] = this.unlimited ? [[start, end]] : this.#read.within(start, end);
    if (parts.length === 0) throw rpcError(this.#refusal);
    return parts;
  }

  requireReadKey(key: KeyString): void {
    if (!this.mayReadKey(key)) throw rpcError(this.#refusal);
  }

  mayReadKey(key: KeyString): boolean {
    return this.unlimited || this.#read.has(key);
  }

  /** For a call that hides keys instead of failing. @throws user-empty, auth-old-revision */
  requireCurrentUser(): void {
    if (this.#refusal !== "permission-denied") throw rpcError(this.#refusal);
  }

  requireWriteKey(key: KeyString): void {
    if (!this.mayWriteKey(key)) throw rpcError(this.#refusal);
  }

  mayWriteKey(key: KeyString): boolean {
    return this.unlimited || this.#write.has(key);
  }
}

function selects(granted: KeyIntervals, key: Uint8Array, rangeEnd: Uint8Array): boolean {
  const start = keyStringOf(key);
  return rangeEnd.length === 0 ? granted.has(start) : granted.covers(start, endOf(rangeEnd));
}
