/** Opens the cluster record for the commands that change it. */
import { pause } from "../../../base/async/waiting.ts";
import { systemClock } from "../../../base/system/clock.ts";
import { systemRandom } from "../../../base/system/random.ts";
import type { ConditionalBucket } from "../../continuous-backup/bucket/bucket.ts";
import { openBucket } from "../../continuous-backup/bucket/open-bucket.ts";
import { BucketError } from "../../continuous-backup/errors.ts";
import type { Archive } from "../../continuous-backup/restore/archive.ts";
import { type ArchiveOptions, addressOf, withBucket } from "../../continuous-backup/tools/open-archive.ts";
import { RecoveryRejectedError } from "../command/mailbox.ts";
import { type ClusterRecord, leaseLeftMs, type Opening } from "../protocol/record.ts";
import { RecordStore, type RecordView } from "../replica/record-store.ts";

export interface RecordOptions extends ArchiveOptions {
  /** The members' `--backup-record-url`. */
  readonly recordUrl?: string | undefined;
}

export interface OpenRecord {
  readonly archive: Archive;
  readonly backupBucket: ConditionalBucket;
  readonly store: RecordStore;
}

const POLL_MS = 1000;
const SWAP_ATTEMPTS = 5;

export function withRecord<T>(options: RecordOptions, work: (opened: OpenRecord) => Promise<T>): Promise<T> {
  return withBucket(options, async (archive, backupBucket) => {
    const url = options.recordUrl ?? options.url;
    const bucket = await openBucket(addressOf(url), "tool");
    const store = new RecordStore(bucket, url, { clock: systemClock(), random: systemRandom() }, archive.signal);
    return work({ archive, backupBucket, store }).finally(() => bucket.close());
  });
}

/** Writes what `change` makes of the current version, unless that is undefined. @throws BucketError */
export async function changeRecord<Next extends ClusterRecord | Opening>(
  { store }: OpenRecord,
  change: (view: RecordView) => Promise<Next | undefined>,
): Promise<Next | undefined> {
  for (let attempt = 0; attempt < SWAP_ATTEMPTS; attempt += 1) {
    const view = await store.read();
    const next = await change(view);
    if (next === undefined || (await store.swap(view, next)) !== undefined) return next;
  }
  throw new BucketError(`cannot write the cluster record at ${store.url}, because it keeps changing: run the command again`);
}

/** Returns when the lease of that version has ended. @throws if a heartbeat has replaced it */
export async function untilHeartbeatStops({ archive, store }: OpenRecord, { record, version }: RecordView): Promise<void> {
  if (record === undefined) return;
  for (let view = await store.read(); view.version === version; view = await store.read()) {
    if (leaseLeftMs(record, view.staleMs) <= 0) return;
    archive.onProgress(`checking for up to ${Math.ceil(record.leaseMs / 1000)} s that the heartbeat has stopped`);
    await pause(systemClock(), POLL_MS, archive.signal);
  }
  throw new RecoveryRejectedError(`the cluster of this backup still writes its heartbeat: stop it first`);
}
