/**
 * `holdfastutl recover URL`: an operator's word that the recorded cluster is gone, for replicas on
 * which no command can be run. Those that wait without data then restore the backup.
 */
import { pointText } from "../../continuous-backup/restore/plan.ts";
import { RecoveryRejectedError } from "../command/mailbox.ts";
import { type ClusterRecord, serviceText } from "../protocol/record.ts";
import { changeRecord, type RecordOptions, untilHeartbeatStops, withRecord } from "./open-record.ts";

export interface OfferOptions extends RecordOptions {
  /** The replicas need neither the name nor a secret of the recorded service. */
  readonly takesOver: boolean;
  /** Shows the preview. False cancels the recovery. */
  readonly confirm: (lines: readonly string[]) => Promise<boolean>;
}

/** False if the operator cancels. */
export function offerBackup({ takesOver, confirm, ...options }: OfferOptions): Promise<boolean> {
  return withRecord(options, async (opened) => {
    const offered = await changeRecord(opened, async (view): Promise<ClusterRecord | undefined> => {
      const { record } = view;
      if (record === undefined)
        throw new RecoveryRejectedError(`${opened.store.url} has no cluster record; run the command with --data-dir beside a replica`);
      if (!(await opened.store.isSupported()))
        throw new RecoveryRejectedError("the bucket does not support conditional writes; run the command with --data-dir beside a replica");
      if (record.service === undefined && !takesOver)
        throw new RecoveryRejectedError("members with --initial-cluster do not restore by themselves; run the command that they log");
      await untilHeartbeatStops(opened, view);
      const lines = [
        `The record names generation ${record.generation.number} of ${serviceText(record)}, last at ${pointText(record)}.`,
        `Replicas without data will restore the newest backup: ${takesOver ? "the first ones of any service" : "those of that service"}.`,
        "May be lost: writes that the backup lacks. If the old cluster still runs, it serves until it reaches the bucket.",
      ];
      // Its lease has been waited for.
      return (await confirm(lines)) ? { ...record, offer: takesOver ? "any" : "heir", isReleased: true } : undefined;
    });
    return offered !== undefined;
  });
}
