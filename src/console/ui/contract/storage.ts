/** The calls of the Storage page. See `../contract.ts`. */
import type { AutoCompaction } from "../../../api/diagnostics.contract.ts";
import type { Bytes, Int64, Next, Page } from "./basics.ts";

export interface StorageCalls {
  storage: [StorageRequest, StorageResponse];
}

export interface StorageRequest {
  readonly prefix?: Bytes;
  readonly separator?: Bytes;
  /** Folders per response: 1 to 200, default 50. */
  readonly limit?: number;
  readonly from?: Next;
}

export interface StorageResponse extends Page {
  readonly storeBytes: number;
  readonly storeBytesInUse: number;
  readonly quotaBytes?: number;
  readonly compactRevision: Int64;
  /** This member's settings. */
  readonly autoCompaction: AutoCompaction;
  readonly autopilot: boolean;
  /** The total under the prefix. */
  readonly all: Usage;
  readonly folders: readonly (Usage & { readonly prefix: Bytes })[];
}

export interface Usage {
  /** An exact count. */
  readonly keys: number;
  /**
   * The size of the current keys and values, estimated from `sampled` evenly spaced keys. It is
   * exact if all keys were sampled.
   */
  readonly bytes: number;
  readonly sampled: number;
  /** The number of superseded versions and tombstones that have not been compacted. */
  readonly oldVersions: number;
}
