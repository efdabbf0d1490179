/**
 * Detects that a recovery is moving a replica to a new cluster. It serves the processes that share
 * the replica's data directory, and do not run its member.
 */
import { silentLogger } from "../../../base/logger.ts";
import { systemDisk } from "../../../base/system/disk.ts";
import { systemRandom } from "../../../base/system/random.ts";
import { ReplicaFile } from "../../joining/replica-record.ts";
import { replaces } from "../protocol/generation.ts";
import { digestOf } from "../replica/local-replica.ts";
import { notesOf } from "../replica/notes.ts";

/** Whether the replica is on its way from that cluster to a successor. It only reads. */
export async function isLeavingCluster(dataDirectory: string, clusterId: string): Promise<boolean> {
  const deps = { disk: systemDisk(), random: systemRandom(), logger: silentLogger };
  const { successor } = notesOf(await ReplicaFile.open({ config: { dataDirectory, initialClusterToken: "" }, deps }));
  return successor !== undefined && replaces(successor, digestOf(clusterId));
}
