/** The calls of the Storage page. See `../contract.ts`. */
import type { AutoCompaction } from "../../../api/diagnostics.contract.ts";
import type { AtRevision, Bytes, Int64 } from "./basics.ts";

export interface StorageCalls {
  storage: [StorageRequest, StorageResponse];
}

export interface StorageRequest {
  readonly prefix?: Bytes;
  /** The length of each ranking: 1 to 1000, default 20. */
  readonly limit?: number;
}

/** The usage is that of `UsageResponse` in `proto/diagnostics.proto`, which describes its fields. */
export interface StorageResponse extends AtRevision {
  readonly storeBytes: number;
  readonly quotaBytes?: number;
  readonly compactRevision: Int64;
  /** This member's settings. */
  readonly autoCompaction: AutoCompaction;
  readonly autopilot: boolean;
  readonly total: Usage;
  readonly folders: readonly Usage[];
  readonly folderCount: number;
  readonly loose: Usage;
  readonly keys: readonly Usage[];
  readonly limits: readonly Usage[];
  /** The caller may not read all keys with the prefix, and those are not counted. */
  readonly restricted: boolean;
}

export interface Usage {
  /** A prefix, or one key. */
  readonly key: Bytes;
  readonly keys: number;
  readonly currentBytes: number;
  /** Old versions and deleted keys. */
  readonly historyBytes: number;
  /** 0 for none. */
  readonly limitBytes: number;
  readonly limitKeys: number;
  /** The keys of this limited prefix count toward no limit around it. */
  readonly separate: boolean;
}
