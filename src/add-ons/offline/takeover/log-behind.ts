/**
 * Decides whether a member can start from a database that has applied entries which its WAL lacks.
 *
 * An etcd follower applies committed entries while it writes them to its WAL, and acknowledges them
 * only afterwards. A crash in between loses nothing that it has promised. The database then serves
 * as a snapshot from the leader: it replaces the log, and the leader sends the rest again.
 *
 * A WAL that has lost acknowledged entries looks similar, but there the member could help to elect
 * a leader that lacks committed writes. Invariant: the takeover continues only if a crash of a
 * follower explains everything in the directory. etcd checks nothing here.
 */

import type { ClusterMetadata } from "../../../server/snapshots/new-store.ts";
import type { EtcdLog, EtcdSnapshot } from "../../../storage/etcd-compat/files/index.ts";
import { type ConfigurationSources, configured } from "./configuration.ts";
import { TakeoverRefusedError } from "./rejection.ts";

const IF_KILLED =
  ". A crash of etcd during a membership change can cause this without any damage. In that case start etcd again, let it catch up, " +
  "stop it gracefully, and start holdfast. Otherwise the log is damaged";

/** Describes how the log lacks the database's last entry. Undefined if it has that entry. */
export function describeGap({ index, term }: ClusterMetadata["position"], { lastIndex, termAfter }: EtcdLog): string | undefined {
  if (index > lastIndex) return `its log ends at entry ${lastIndex}, but its database has applied entry ${index}: the log has lost entries`;
  if (index === 0 || termAfter === undefined || termAfter === term) return undefined;
  return `its database and its log are of different histories: entry ${index} has term ${term} in one, ${termAfter} in the other`;
}

/** Like `configured`, for a log with that gap. @throws TakeoverRefusedError */
export function configuredDespite(gap: string, sources: ConfigurationSources & { readonly log: EtcdLog }): ClusterMetadata {
  const { stored, snapshot, log } = sources;
  if (!isCrashOfFollower(stored, snapshot, log)) throw new TakeoverRefusedError(gap, { remedy: "log-unusable" });
  // The missing entries may have changed the members, so the log alone cannot decide them.
  try {
    // The log's entry at the applied index, if it has one, was overwritten.
    const appliedChanges = log.appliedChanges.filter(({ index }) => index < stored.position.index);
    const metadata = configured({ ...sources, log: { ...log, appliedChanges } });
    if (raftAttributesOf(metadata) === raftAttributesOf(stored)) return metadata;
  } catch (error) {
    if (!(error instanceof TakeoverRefusedError)) throw error;
  }
  throw new TakeoverRefusedError(gap + IF_KILLED, { remedy: "log-unusable" });
}

function isCrashOfFollower({ position, confState }: ClusterMetadata, snapshot: EtcdSnapshot | undefined, log: EtcdLog): boolean {
  return (
    // The only voter is always the leader, which logs an entry before it commits it.
    confState.voters.some((id) => id !== log.memberId) &&
    // A committed entry is never overwritten.
    log.hardState.commit < position.index &&
    // etcd takes a snapshot only of entries that it has logged.
    (snapshot?.index ?? 0) <= log.lastIndex &&
    // Otherwise the last file was cut short, or later files are missing.
    log.end.isPreallocated
  );
}

function raftAttributesOf({ members }: ClusterMetadata): string {
  return members
    .map(({ id, isLearner, peerUrls }) => `${id} ${isLearner} ${peerUrls.join()}`)
    .sort()
    .join("\n");
}
