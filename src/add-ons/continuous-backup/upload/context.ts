import type { BackupConfig } from "../../../config/backup-settings.ts";
import type { BackupOwner } from "../../../server/member/add-ons.contract.ts";
import type { Parts } from "../../../server/member/parts.ts";
import type { Pressure } from "../../../server/space/pressure.ts";
import type { Bucket } from "../bucket/bucket.ts";
import type { Coding } from "../format/object.ts";

export interface UploaderParts extends Parts<"startup" | "shutdown" | "consensus" | "publisher"> {
  readonly background: { readonly space: { readonly pressure: Pressure } };
}

/** Says whether the store may upload (src/add-ons/recovery/owner). */
export interface UploadOwner extends BackupOwner {
  /** Resolves if it may. @throws why it may not */
  confirm(mustReread: boolean): Promise<void>;
  /** Resolves after the context's signal, when it no longer uses the store. */
  closed(): Promise<void>;
}

/** Bounds that no flag sets. The simulator lowers them to reach them cheaply. */
export interface UploadLimits {
  readonly journalBytes: number;
  /** The uncompressed size at which an object of changes is closed. */
  readonly objectBytes: number;
  /** Changes cause a snapshot when they exceed this, and twice the size of the store. */
  readonly changedBytesMin: number;
  /** So many objects of changes may follow a snapshot of any size. A larger store allows more. */
  readonly objectsMin: number;
  /** How long an uploader relies on its last look at the bucket. */
  readonly recheckMs: number;
}

export const DEFAULT_LIMITS: UploadLimits = {
  journalBytes: 64 * 2 ** 20,
  objectBytes: 16 * 2 ** 20,
  changedBytesMin: 256 * 2 ** 20,
  objectsMin: 1000,
  recheckMs: 60_000,
};

/** Shared by the parts of one member's uploader. */
export interface UploadContext {
  readonly member: UploaderParts;
  readonly config: BackupConfig;
  readonly limits: UploadLimits;
  readonly bucket: Bucket;
  readonly coding: Coding;
  /** Aborted when the member stops. */
  readonly signal: AbortSignal;
}
