/**
 * Derives the Raft configuration of an etcd member at the index that its database has applied.
 *
 * A data directory has three sources:
 *
 * 1. The log: the newest Raft snapshot, plus the configuration changes after it. etcd 3.5 and 3.6
 *    give this to Raft.
 * 2. The bucket `members`. etcd 3.7 gives this to Raft, and 3.6 lists its members from it. etcd 3.5
 *    never reads it, and older versions of etcd left removed members and promoted learners in it.
 * 3. The record `meta/confState`. No etcd reads it, and `etcdutl snapshot restore` leaves the
 *    configuration of the old cluster there. We never read it either.
 *
 * Invariant: the voters after a takeover are the voters that etcd would have on the same directory.
 * Otherwise two members could count different quorums. So the log decides, and where etcd also
 * relies on the bucket, the bucket must agree or the takeover is rejected.
 */
import { decodeMemberChange, type MemberChange, type MemberRecord } from "../../../api/member-change.ts";
import { compareMinor } from "../../../api/versions.ts";
import { compareIds, hexId, type MemberId } from "../../../base/ids.ts";
import { ConfChangeDecodeError, type ConfState, decodeConfChange, type Entry } from "../../../raft/index.ts";
import { withMembers } from "../../../server/snapshots/etcd-metadata.ts";
import type { ClusterMetadata } from "../../../server/snapshots/new-store.ts";
import { Membership } from "../../../server/state/membership.ts";
import { EMPTY_CONF_STATE } from "../../../server/state/state.ts";
import { createBatch } from "../../../storage/backend/index.ts";
import type { EtcdLog, EtcdSnapshot } from "../../../storage/etcd-compat/files/index.ts";
import { fromEtcd } from "../../../storage/etcd-compat/raft/index.ts";
import { TakeoverRefusedError } from "./rejection.ts";

export interface ConfigurationSources {
  /** With the members as the bucket has them. */
  readonly stored: ClusterMetadata;
  /** Undefined before etcd 3.6. */
  readonly storageVersion: string | undefined;
  /** The newest snapshot file at or below the applied index. */
  readonly snapshot: EtcdSnapshot | undefined;
  readonly log: Pick<EtcdLog, "snapshots" | "appliedChanges" | "firstIndex">;
}

/** `stored` with the members that etcd would have. @throws TakeoverRefusedError */
export function configured(sources: ConfigurationSources): ClusterMetadata {
  const { stored } = sources;
  // A cluster that began before 3.5 may never get a storage version.
  const storageVersion = sources.storageVersion ?? stored.clusterVersion ?? "3.5";
  if (stored.position.index === 0) return withMembers(stored, []);
  const logged = membershipInLog(sources);
  if (logged === undefined) {
    if (compareMinor(storageVersion, "3.7") >= 0) return stored;
    throw new TakeoverRefusedError("its members cannot be determined: the log was purged, and no snapshot file covers the purged part", {
      remedy: "log-unusable",
    });
  }
  const members = logged.list();
  const storedOf = (id: MemberId): MemberRecord | undefined => stored.members.find((member) => member.id === id);
  if (compareMinor(storageVersion, "3.6") < 0) {
    // Names and client URLs are published in normal entries, which are not replayed here.
    const published = members.map((member) => ({
      ...(storedOf(member.id) ?? member),
      peerUrls: member.peerUrls,
      isLearner: member.isLearner,
    }));
    const withUrls = published.map((member) =>
      member.peerUrls.length > 0
        ? member
        : { ...member, peerUrls: (storedOf(member.id) ?? sources.snapshot?.members.find(({ id }) => id === member.id))?.peerUrls ?? [] },
    );
    return withMembers({ ...stored, removed: [...(stored.removed ?? []), ...logged.removedIds()] }, withUrls);
  }
  // etcd 3.6 repairs a promotion that the bucket has missed.
  const isRepaired = (id: MemberId): boolean => compareMinor(storageVersion, "3.7") < 0 && logged.get(id)?.isLearner === false;
  const listed = stored.members.map((member) => (isRepaired(member.id) ? { ...member, isLearner: false } : member));
  if (describe(listed) !== describe(members)) {
    throw new TakeoverRefusedError(
      `its log and its database disagree on the members: the log has ${describe(members)}, the database has ${describe(listed)}`,
      { remedy: "members-disagree" },
    );
  }
  return withMembers(stored, listed);
}

/** Undefined if the log does not reach back to a snapshot or to the first entry. */
function membershipInLog({ stored, snapshot, log }: ConfigurationSources): Membership | undefined {
  const bases = [{ index: 0, confState: EMPTY_CONF_STATE }, ...log.snapshots, ...(snapshot === undefined ? [] : [snapshot])];
  let base: { readonly index: number; readonly confState: ConfState } | undefined;
  for (const { index, confState } of bases) {
    const isUsable = confState !== undefined && index + 1 >= log.firstIndex && index <= stored.position.index;
    if (isUsable && index >= (base?.index ?? 0)) base = { index, confState };
  }
  if (base === undefined) return undefined;

  const membership = new Membership({ learnersMax: Number.POSITIVE_INFINITY });
  const apply = (change: MemberChange): void => membership.apply(change, createBatch());
  const { voters, learners } = base.confState;
  // Only the snapshot file has the peer URLs and the removed ids as of the base. Without it, the
  // replay ignores URLs, and the database shows which additions etcd accepted.
  const isBaseKnown = base.index === 0 || (snapshot?.index === base.index && snapshot.members.length > 0);
  const records = isBaseKnown ? [...(snapshot?.members ?? []), ...stored.members] : [];
  for (const id of snapshot?.removed ?? []) apply({ action: "remove", member: unnamed(id), requestId: 0n });
  const removed = new Set(membership.removedIds());
  for (const id of [...voters, ...learners]) {
    const record = records.find((member) => member.id === id) ?? unnamed(id);
    apply({ action: "add", member: { ...record, isLearner: learners.includes(id) }, requestId: 0n });
  }
  const everStored = new Set([...stored.members.map(({ id }) => id), ...(stored.removed ?? []), ...removed]);
  const changes = log.appliedChanges.filter(({ index }) => index > base.index).flatMap((entry) => memberChangeOf(fromEtcd(entry)) ?? []);
  const listedOrRemovedLater = new Set(
    [...stored.members, ...changes.filter(({ action }) => action === "remove").map(({ member }) => member)].map(({ id }) => id),
  );
  for (const logged of changes) {
    const change = isBaseKnown ? logged : { ...logged, member: { ...logged.member, peerUrls: [] } };
    // The log also holds the changes that etcd rejected when it applied them.
    if (membership.check(change) !== undefined) continue;
    const { id, isLearner } = change.member;
    // No file records `--max-learners`, so only the database shows whether etcd accepted a learner.
    if (change.action === "add" && isLearner && !everStored.has(id)) continue;
    if (change.action === "add" && !isBaseKnown && !listedOrRemovedLater.has(id)) continue;
    apply(change);
  }
  return membership;
}

/** Undefined for a normal entry. */
export function memberChangeOf({ type, data }: Entry): MemberChange | undefined {
  const change = type === "conf-change" ? decodeConfChange(data) : undefined;
  return change === undefined || change instanceof ConfChangeDecodeError ? undefined : decodeMemberChange(change.context);
}

function unnamed(id: MemberId): MemberRecord {
  return { id, name: "", peerUrls: [], clientUrls: [], isLearner: false };
}

function describe(members: readonly MemberRecord[]): string {
  const sorted = [...members].sort((a, b) => compareIds(a.id, b.id));
  return `[${sorted.map(({ id, isLearner }) => `${hexId(id)}${isLearner ? " (learner)" : ""}`).join(", ")}]`;
}
