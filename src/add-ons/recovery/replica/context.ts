import { InvariantError } from "../../../base/assert.ts";
import type { BackupConfig } from "../../../config/backup-settings.ts";
import type { RecordConfig } from "../../../config/recovery-settings.ts";
import { messageOf } from "../../continuous-backup/errors.ts";
import type { ReplicaSite } from "../../joining/recovery.contract.ts";
import { type Owner, whyForeign } from "../protocol/record.ts";
import type { RecoveryPolicy } from "../protocol/recovery-step.ts";
import type { LocalReplica } from "./local-replica.ts";
import type { RecordStore, RecordView } from "./record-store.ts";

/** Shared by the parts of one server instance's recovery. */
export interface RecoveryContext extends ReplicaSite {
  readonly local: LocalReplica;
  readonly owner: Owner;
  readonly policy: RecoveryPolicy;
  readonly backup: BackupConfig | undefined;
  /** Undefined without `--backup-restore auto`. */
  readonly record: RecordAccess | undefined;
  /** Aborted when the instance stops. */
  readonly signal: AbortSignal;
}

export interface RecordAccess extends RecordConfig {
  readonly store: RecordStore;
  /** The lease that this replica writes. */
  readonly leaseMs: number;
  /** Why it cannot decrypt the backup, which turns its failover off. */
  readonly keyProblem: string | undefined;
}

/** Reads the record and compares the generations. `foreign` says why it is another service's. */
export async function readRecord(
  { local, owner }: RecoveryContext,
  { store, adopt }: RecordAccess,
): Promise<RecordView & { readonly foreign: string | undefined }> {
  const view = await store.read();
  const foreign = view.record && whyForeign(view.record, owner, adopt);
  // A member is superseded also by a service that has adopted its backup.
  if (foreign === undefined || local.member !== undefined) local.learn(view.record?.generation);
  return { ...view, foreign };
}

/** The text of a failure that a later attempt may not have. @throws a bug */
export function reasonOf(error: unknown): string {
  if (error instanceof InvariantError) throw error;
  return messageOf(error);
}
