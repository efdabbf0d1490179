/**
 * Scripts replace a member by emptying `member/snap` and `member/wal`, which hold all of etcd's
 * state. That leaves the files that name the former member.
 *
 * Invariant: a member gives up its id only if it has no data, and the cluster no longer lists it.
 *
 * The cluster ID is not compared with the former one. An emptied etcd member joins whichever cluster
 * `--initial-cluster` names, and scripts rely on that after a restore, which can change the ID.
 */
import type { BootstrapOptions } from "./booted.ts";
import { memberDirectory, snapshotDirectory } from "./directories.ts";
import { clusterToJoin } from "./first-start.ts";
import { removeHealMarker } from "./heal-marker.ts";
import { IDENTITY_FILE, type Identity } from "./identity-file.ts";

/** For a member without a WAL. Returns true if it has deleted those files. */
export async function forgetIfAddedAgain(options: BootstrapOptions, former: Identity): Promise<boolean> {
  const { config, deps } = options;
  if (config.initialClusterState !== "existing" || config.replica !== undefined || config.standby === true) return false;
  if (((await deps.disk.list(snapshotDirectory(config))) ?? []).length > 0) return false;
  const members = (await clusterToJoin(options))?.members ?? [];
  const expectsMember = members.some(({ clientUrls }) => clientUrls.length === 0);
  if (!expectsMember || members.some(({ id }) => id === former.memberId)) return false;
  await deps.disk.remove(`${memberDirectory(config)}/${IDENTITY_FILE}`);
  await removeHealMarker(deps.disk, memberDirectory(config));
  return true;
}
