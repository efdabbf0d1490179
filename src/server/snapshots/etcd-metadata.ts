/** Reads the cluster metadata of an etcd database: members, applied index and versions. */
import type { MemberRecord } from "../../api/member-change.ts";
import { equalBytes, utf8Text } from "../../base/bytes/bytes.ts";
import { compareIds, type MemberId } from "../../base/ids.ts";
import type { BoltBuckets } from "../../storage/etcd-compat/bolt/reader.ts";
import { EMPTY_CONF_STATE } from "../state/state.ts";
import { SMALL_BUCKET_BYTES_MAX } from "./database-contents.ts";
import { CLUSTER_KEYS, META_KEYS, type Pair, readCounter, readDowngrade, readHexId, readMember } from "./etcd-records.ts";
import type { ClusterMetadata } from "./new-store.ts";

/** The buckets that `readClusterMetadata` reads. */
export const METADATA_BUCKETS = ["meta", "cluster", "members", "members_removed"] as const;

/**
 * The members are those of the bucket `members`, which may be stale before etcd 3.7: check them
 * against Raft's configuration. Before 3.5 etcd stored no term, so it is 0. @throws
 * BoltCorruptError
 */
export async function readClusterMetadata(
  database: BoltBuckets,
): Promise<{ readonly metadata: ClusterMetadata; readonly storageVersion: string | undefined }> {
  const pairs = (name: (typeof METADATA_BUCKETS)[number]): Promise<readonly Pair[]> => database.pairs(name, SMALL_BUCKET_BYTES_MAX);
  const meta = await pairs("meta");
  const cluster = await pairs("cluster");
  const index = readCounter(recordOf(meta, META_KEYS.consistentIndex), "the consistent index") ?? 0;
  const term = readCounter(recordOf(meta, META_KEYS.term), "the term") ?? 0;
  const members = (await pairs("members")).map(([key, value]) => readMember(key, value));
  const downgrade = recordOf(cluster, CLUSTER_KEYS.downgrade);
  const version = textOf(cluster, CLUSTER_KEYS.version);
  const rest: Omit<ClusterMetadata, "members" | "confState"> = {
    removed: (await pairs("members_removed")).map(([key]) => readHexId(key)),
    position: { index, term },
    clusterVersion: version === "" ? undefined : version,
    downgrade: downgrade === undefined ? undefined : readDowngrade(downgrade),
  };
  return { metadata: withMembers(rest, members), storageVersion: textOf(meta, META_KEYS.storageVersion) };
}

/** The metadata with these members, and with the configuration that they form. */
export function withMembers(metadata: Omit<ClusterMetadata, "members" | "confState">, members: readonly MemberRecord[]): ClusterMetadata {
  const idsOf = (some: readonly MemberRecord[]): MemberId[] => some.map(({ id }) => id).sort(compareIds);
  const present = new Set(idsOf(members));
  return {
    ...metadata,
    members,
    // etcd 3.4 kept the removed members of the old cluster when it restored a backup.
    removed: [...new Set(metadata.removed)].filter((id) => !present.has(id)),
    confState: {
      ...EMPTY_CONF_STATE,
      voters: idsOf(members.filter(({ isLearner }) => !isLearner)),
      learners: idsOf(members.filter(({ isLearner }) => isLearner)),
    },
  };
}

function recordOf(pairs: readonly Pair[], key: Uint8Array): Uint8Array | undefined {
  return pairs.find(([one]) => equalBytes(one, key))?.[1];
}

function textOf(pairs: readonly Pair[], key: Uint8Array): string | undefined {
  const value = recordOf(pairs, key);
  return value === undefined ? undefined : utf8Text(value);
}
