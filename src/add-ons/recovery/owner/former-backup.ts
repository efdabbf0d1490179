/**
 * Withdraws the clean stop of an ephemeral store that resumes with another backup URL, or with
 * none. The old record would otherwise let an heir restore an outdated state, and report no loss.
 *
 * A failure only causes a warning, because a broken bucket is the usual reason for such a change.
 */
import { parseBucketUrl } from "../../../config/backup-settings.ts";
import { openBucket } from "../../continuous-backup/bucket/open-bucket.ts";
import { isSameCluster } from "../protocol/generation.ts";
import type { ClusterRecord } from "../protocol/record.ts";
import { type RecoveryContext, reasonOf } from "../replica/context.ts";
import { RecordStore } from "../replica/record-store.ts";

/** `url` is that of the old record, and `name` the store's in it. Returns the warning, if any. */
export async function withdrawStop({ deps, signal }: RecoveryContext, url: string, name: string): Promise<string | undefined> {
  try {
    const bucket = await openBucket(parseBucketUrl(url), "member");
    await withdraw(new RecordStore(bucket, url, deps, signal), name).finally(() => bucket.close());
    return undefined;
  } catch (error) {
    signal.throwIfAborted();
    const risk = `an empty replica with this store's former backup may restore an outdated state: ${reasonOf(error)}`;
    return `${risk}. To prevent that, delete cluster-record at ${url}`;
  }
}

async function withdraw(store: RecordStore, name: string): Promise<void> {
  // Each conflict is another process's write, such as the same one of a peer.
  for (;;) {
    const view = await store.read();
    const { record } = view;
    if (record?.stop !== "saved" || !isSameCluster(record.generation.cluster, name)) return;
    // No heartbeat will follow, so failover would be a proof too.
    const next: ClusterRecord = { ...record, stop: undefined, offer: undefined, failover: false, inSync: undefined };
    if ((await store.swap(view, next)) !== undefined) return;
  }
}
