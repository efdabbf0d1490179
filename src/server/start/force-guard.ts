/**
 * Protects a cluster that has not lost its quorum from `--force-new-cluster`, as when the flag was
 * left in a unit file. Its members would dial this one, learn that they were removed, and exit with
 * acknowledged writes that this member lacks.
 *
 * Invariant: members that were a running quorum at the forced start never learn of their removal.
 * All others do, so that they cannot revive the old cluster when they return.
 */
import type { MemberRecord } from "../../api/member-change.ts";
import { hexId, type MemberId } from "../../base/ids.ts";
import type { BootstrapOptions } from "./booted.ts";
import { runningCluster } from "./first-start.ts";
import { othersOf } from "./heal.ts";
import type { Identity } from "./identity-file.ts";

/** Undefined unless the other voters respond and are a quorum. */
export async function membersToSpare(options: BootstrapOptions, identity: Identity): Promise<MemberId[] | undefined> {
  const { memberId, clusterId } = identity;
  const remote = await runningCluster(
    options,
    othersOf(identity).flatMap(({ peerUrls }) => peerUrls),
  );
  if (remote?.clusterId !== clusterId) return undefined;
  const voters = remote.members.filter(({ isLearner }) => !isLearner);
  const isRunning = async ({ id, peerUrls }: MemberRecord): Promise<boolean> =>
    id !== memberId && (await runningCluster(options, peerUrls, id))?.clusterId === clusterId;
  const responses = await Promise.all(voters.map(isRunning));
  const running = voters.filter((_, at) => responses[at]).map(({ id, name }) => name || hexId(id));
  if (2 * running.length <= voters.length) return undefined;
  options.deps.logger.error(
    {
      running: running.sort(),
      advice: "Stop them if this member has the right data. Otherwise stop this member, and replace it in their cluster",
    },
    "--force-new-cluster splits a running cluster: the other members have a quorum and continue without this one",
  );
  return remote.members.map(({ id }) => id).filter((id) => id !== memberId);
}
