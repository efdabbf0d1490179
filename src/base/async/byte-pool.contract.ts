/** The part of the memory pool that needs no timer or abort signal, and so suits pure modules. */

/** Smaller requests and responses bypass the pool, and so never wait. */
export const SMALL_BYTES = 64 * 1024;

/**
 * "value", "page" and "list" are whole responses of growing size. "piece" is the buffer of one that
 * is sent while it is read. "copy" is a snapshot or an upload.
 */
export const KINDS = ["request", "short-request", "value", "page", "list", "piece", "watch", "copy"] as const;
export type WorkKind = (typeof KINDS)[number];

/** The side of a hold that a transport uses while the bytes cross a connection. */
export interface Carried {
  /** The hold now depends on the client, and `evict` ends its call. Undefined reverts that. */
  awaitClient(evict: (() => void) | undefined): void;
  /** The client has read or sent more. */
  progressed(): void;
  /** Idempotent. */
  release(): void;
}

export interface Hold extends Carried {
  readonly bytes: number;
  /** Grows to `bytes`, unless new work of this kind would have to wait for the difference. */
  tryGrow(bytes: number): boolean;
  /** For bytes that cannot wait, or exist already. */
  resize(bytes: number): void;
}

export interface PoolAccount {
  readonly capacityBytes: number;
  readonly usedBytes: number;
  heldBytes(kind: WorkKind): number;
  /** A hold without bytes. */
  open(kind: WorkKind): Hold;
}
