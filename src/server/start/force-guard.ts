/**
 * Keeps `--force-new-cluster` away from a cluster that has not lost its quorum, as when the flag
 * was left in a unit file. The other members would dial this one, learn that they were removed,
 * and exit with acknowledged writes that this member lacks.
 */
import type { MemberRecord } from "../../api/member-change.ts";
import { hexId } from "../../base/ids.ts";
import { inOneSpelling } from "./advertised-urls.ts";
import type { BootstrapOptions } from "./booted.ts";
import { BootstrapError } from "./bootstrap-error.ts";
import { runningCluster } from "./first-start.ts";
import { othersOf } from "./heal.ts";
import type { Identity } from "./identity-file.ts";

/** A copy of the data under another peer URL starts, because no member dials it. */
export async function rejectForceBesideQuorum(options: BootstrapOptions, identity: Identity): Promise<void> {
  const { memberId, clusterId } = identity;
  const remote = await runningCluster(
    options,
    othersOf(identity).flatMap(({ peerUrls }) => peerUrls),
  );
  if (remote?.clusterId !== clusterId) return;
  const ownUrls = options.config.initialAdvertisePeerUrls.map(inOneSpelling);
  const dialledUrls = remote.members.find(({ id }) => id === memberId)?.peerUrls ?? [];
  if (!dialledUrls.some((url) => ownUrls.includes(inOneSpelling(url)))) return;
  const voters = remote.members.filter(({ isLearner }) => !isLearner);
  const isRunning = async ({ id, peerUrls }: MemberRecord): Promise<boolean> =>
    id !== memberId && (await runningCluster(options, peerUrls, id))?.clusterId === clusterId;
  const responses = await Promise.all(voters.map(isRunning));
  const running = voters.filter((_, at) => responses[at]).map(({ id, name }) => name || hexId(id));
  if (2 * running.length <= voters.length) return;
  throw new BootstrapError(
    `--force-new-cluster would stop a running cluster: members ${running.sort().join(", ")} respond, and are a quorum without this one. ` +
      "Remove the flag to rejoin them. To discard their newer writes instead, stop them first",
  );
}
