import { InvariantError } from "../../../base/assert.ts";
import type { BackupConfig } from "../../../config/backup-settings.ts";
import type { RecordConfig } from "../../../config/recovery-settings.ts";
import { messageOf } from "../../continuous-backup/errors.ts";
import type { ReplicaSite } from "../../joining/recovery.contract.ts";
import { isSameCluster, replaces } from "../protocol/generation.ts";
import { type ClusterRecord, type Owner, whyForeign } from "../protocol/record.ts";
import type { RecoveryPolicy } from "../protocol/recovery-step.ts";
import type { LocalReplica } from "./local-replica.ts";
import type { RecordStore, RecordView } from "./record-store.ts";

/** Shared by the parts of one server instance's recovery. */
export interface RecoveryContext extends ReplicaSite {
  readonly local: LocalReplica;
  readonly owner: Owner;
  readonly policy: RecoveryPolicy;
  readonly backup: BackupConfig | undefined;
  /** Undefined without a backup. */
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

/** Reads the record and compares the generations. */
export async function readRecord(context: RecoveryContext, { store }: RecordAccess): Promise<RecordView> {
  const { local } = context;
  const view = await store.read();
  // A member is superseded also by a service that has taken its backup over.
  if (local.member !== undefined || whyNotEntitled(context, view.record) === undefined) local.learn(view.record?.generation);
  return view;
}

/** Why this replica neither has the recorded store nor is its heir, with the command that overrides it. */
export function whyNotEntitled({ local, owner, policy }: RecoveryContext, record: ClusterRecord | undefined): string | undefined {
  if (record === undefined) return undefined;
  const [own, { cluster }] = [local.generation, record.generation];
  const foreign =
    own !== undefined && (isSameCluster(own.cluster, cluster) || replaces(own, cluster)) ? undefined : whyForeign(record, owner);
  return foreign && `${foreign}. Give each service its own URL. To continue that one here, stop it and run: ${policy.command} --take-over`;
}

/** The text of a failure that a later attempt may not have. @throws a bug */
export function reasonOf(error: unknown): string {
  if (error instanceof InvariantError) throw error;
  return messageOf(error);
}
