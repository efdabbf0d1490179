/**
 * Decides whether an empty member with `--initial-cluster` and a backup may found a cluster.
 *
 * Invariant: it does so only while the record is one that `holdfastutl init` has written. An empty
 * URL proves nothing, because it may be mistyped or not mounted.
 */
import type { BackupConfig } from "../../../config/backup-settings.ts";
import type { RecordConfig } from "../../../config/recovery-settings.ts";
import type { FoundingGate } from "../../../server/member/add-ons.contract.ts";
import { TimedBucket } from "../../continuous-backup/bucket/timed-bucket.ts";
import { listTimelines } from "../../continuous-backup/format/listing.ts";
import { reasonOf } from "../replica/context.ts";
import { RecordStore } from "../replica/record-store.ts";
import { commandFor, initAdvice, restoreCommand } from "./commands.ts";
import type { OwnerSettings } from "./ownership.ts";

export function foundingGate(backup: BackupConfig, settings: OwnerSettings, signal: AbortSignal): FoundingGate {
  const { record, recordBucket, backupBucket } = settings;
  return {
    signal,
    async obstacle(config, deps) {
      try {
        const view = await new RecordStore(recordBucket, record.address.url, deps, signal).read();
        if (view.opening !== undefined) return undefined;
        const archive = new TimedBucket(backupBucket, backup.address.url, deps.clock);
        if ((await listTimelines(archive, signal)).length === 0)
          return view.record === undefined ? initAdvice(backup, record) : `${usedText(backup)}. ${emptyAdvice(backup, record)}`;
        const restore = `To restore it, stop that store and this member, and run: ${restoreCommand(config, backup)}`;
        return `${usedText(backup)}. ${config.inMemory ? emptyAdvice(backup, record) : restore}`;
      } catch (error) {
        signal.throwIfAborted();
        return reasonOf(error);
      }
    },
  };
}

function usedText({ address }: BackupConfig): string {
  return `${address.url} belongs to an existing store, so another service needs its own URL`;
}

export function emptyAdvice(backup: BackupConfig, record: RecordConfig): string {
  return `To start empty in its place, run: ${commandFor("init", backup, record)} --replace`;
}
