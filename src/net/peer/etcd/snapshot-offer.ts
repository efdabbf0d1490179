/** The metadata of a snapshot sent to or received from an etcd member. */
import { EtcdError, GrpcCode } from "../../../base/errors.ts";
import { hexId, type LogIndex } from "../../../base/ids.ts";
import type { SnapshotMetadata, SnapshotRequest } from "../../../raft/index.ts";
import type { SnapshotInfo, SnapshotSource } from "../transport.ts";

/**
 * Checks that an etcd member can install the snapshot, and returns the v2 store.
 * - etcd treats any format but its own database as corrupt.
 * - etcd 3.5 and 3.6 crash without the v2 store.
 * - etcd ignores a snapshot from before it was added. `unsendable` is then called, because a newer
 *   snapshot may work.
 * @throws EtcdError
 */
export function requireFitForEtcd(
  { to, snapshot: { metadata } }: SnapshotRequest,
  { info, oldStore }: SnapshotSource,
  unsendable: (index: LogIndex) => void,
): Uint8Array {
  const refuse = (why: string): EtcdError =>
    new EtcdError("snapshot-unsupported", GrpcCode.FailedPrecondition, `member ${hexId(to)} runs etcd, and takes no state ${why}`);
  if (info.format !== "bolt" || oldStore === undefined) throw refuse("in another format than etcd's");
  const { voters, learners } = metadata.confState;
  if (!voters.includes(to) && !learners.includes(to)) {
    unsendable(metadata.index + 1);
    throw refuse("from before it was added");
  }
  return oldStore;
}

export function infoFromEtcd({ term, index }: SnapshotMetadata): SnapshotInfo {
  return { id: `etcd-${term}-${index}`, sizeBytes: 0, format: "bolt" };
}
