/**
 * Handles damaged data at startup in a cluster of several members. The data is moved aside, never
 * deleted. The member then starts in quarantine with the same IDs, an empty WAL and an empty store.
 * The marker (heal-marker.ts) records which step a crash interrupted. For the safety argument, see
 * docs/internals/adr/0004-healing.md.
 */

import type { MemberRecord } from "../../api/member-change.ts";
import type { Disk } from "../../base/disk.ts";
import { hexId, type MemberId } from "../../base/ids.ts";
import { shellWord } from "../../base/text/shell-word.ts";
import type { WalMetadata } from "../../wal/index.ts";
import type { HistoryIdentity } from "../history-identity/history-identity.ts";
import { DataDamagedError } from "./bootstrap-error.ts";
import type { AsideKind } from "./heal-marker.ts";
import type { Identity } from "./identity-file.ts";

/** The member's directories. */
export interface DataPaths {
  /** `<data directory>/member`. */
  readonly member: string;
  /** `<data directory>/member/snap`: store, received snapshots, and what decides between them. */
  readonly snap: string;
  /** May be outside the data directory. */
  readonly wal: string;
}

/**
 * Determines which member owns the damaged data. The WAL header takes precedence. The identity file
 * is the fallback, and also lists the other members.
 * @throws DataDamagedError if neither is readable, or if they disagree
 */
export function identityOfDamaged(
  owner: WalMetadata | undefined,
  known: Identity | undefined,
  configured: readonly MemberRecord[],
  paths: DataPaths,
  damage: Error,
): Identity {
  const ids = owner ?? known;
  if (ids === undefined) {
    const text = `${damage.message}; neither the log nor the file "identity" identifies the member. ${replace(paths)}`;
    throw new DataDamagedError(text, { cause: damage });
  }
  if (owner !== undefined && known !== undefined && (owner.memberId !== known.memberId || owner.clusterId !== known.clusterId)) {
    throw new DataDamagedError(
      `${damage.message}; the log belongs to member ${hexId(owner.memberId)} in cluster ${hexId(owner.clusterId)}, the file "identity" to member ` +
        `${hexId(known.memberId)} in cluster ${hexId(known.clusterId)}: the data directory mixes files of two members`,
      { cause: damage },
    );
  }
  const members = known?.members ?? configured;
  return {
    memberId: ids.memberId,
    clusterId: ids.clusterId,
    members,
    history: settledHistoryIdentity(known?.history),
    spared: known?.spared,
    exemptReserve: known?.exemptReserve,
  };
}

/** An identity that is not settled depends on the log, which a healing member does not keep. */
export function settledHistoryIdentity(identity: HistoryIdentity | undefined): HistoryIdentity | undefined {
  return identity?.settled === true ? identity : undefined;
}

/** The command that makes a backup of what can be read, to be pasted into a shell. */
export function salvageCommand({ member, wal }: DataPaths): string {
  const data = member.slice(0, member.lastIndexOf("/"));
  const apart = wal === `${member}/wal` ? "" : ` --wal-dir ${shellWord(wal)}`;
  return `holdfastutl salvage salvaged.db --data-dir ${shellWord(data)}${apart}`;
}

function replace(paths: DataPaths): string {
  return (
    "If there are other members, remove this one from the cluster and add it again with an empty data directory; " +
    `if not, restore a backup, or salvage the data and restore the result: ${salvageCommand(paths)}`
  );
}

/** Whether the other voters are a quorum without that member. */
export function isHealable({ memberId, members }: Pick<Identity, "memberId" | "members">): boolean {
  const voters = members.filter((member) => !member.isLearner);
  return members.some(({ id }) => id === memberId) && voters.filter(({ id }) => id !== memberId).length > voters.length / 2;
}

/** Why the others cannot heal that member, with what to do instead; undefined when they can. */
export function whyNotHealable({ memberId, members }: Identity, paths: DataPaths): string | undefined {
  const self = members.find((member) => member.id === memberId);
  const voters = members.filter((member) => !member.isLearner);
  if (self === undefined) return `The other members are unknown. ${replace(paths)}`;
  if (isHealable({ memberId, members })) return undefined;
  if (voters.length === 1) {
    return (
      "This is the only voting member, so no other member can heal it. To back up everything that is still readable, without changing this directory: " +
      `${salvageCommand(paths)}; then restore that into an empty data directory (holdfastutl snapshot restore)`
    );
  }
  // The other member has every committed entry, but it has no quorum alone.
  return (
    `With ${voters.length} voting members the others have no quorum without this one, so they cannot heal it: start another one with --force-new-cluster, ` +
    "then add this one again with an empty data directory"
  );
}

/** The lowest number whose directories are not taken. */
export async function nextAttempt(disk: Disk, paths: DataPaths, kind: AsideKind = "damaged"): Promise<number> {
  const names = new Set([...((await disk.list(paths.member)) ?? []), ...((await disk.list(paths.wal)) ?? [])]);
  let attempt = 1;
  while (names.has(`${kind}-${attempt}`)) attempt += 1;
  return attempt;
}

/**
 * Deletes what earlier replacements have set aside, so that repeated ones do not fill the disk. The
 * cluster has all of that data (autopilot/admissions.ts).
 */
export async function removeEarlierReplaced(disk: Disk, paths: DataPaths, attempt: number): Promise<void> {
  for (const parent of [paths.member, paths.wal]) {
    for (const name of (await disk.list(parent)) ?? []) {
      if (/^replaced-\d+$/.test(name) && name !== `replaced-${attempt}`) await disk.removeTree(`${parent}/${name}`);
    }
  }
}

/**
 * Moves segments and store to `<kind>-<attempt>` and leaves an empty `snap`. Durable when it
 * resolves; after a crash it can be called again with the same number. Returns where the things are
 * now.
 */
export async function setAside(disk: Disk, paths: DataPaths, attempt: number, kind: AsideKind = "damaged"): Promise<readonly string[]> {
  const name = `${kind}-${attempt}`;
  const target = `${paths.member}/${name}`;
  await disk.makeDirectory(target);
  await disk.syncDirectory(paths.member);
  // Renames do not cross file systems, and a log directory of its own may be one.
  const walTarget = paths.wal.startsWith(`${paths.member}/`) ? `${target}/wal` : `${paths.wal}/${name}`;
  await moveSegments(disk, paths.wal, walTarget);
  const snapTarget = `${target}/snap`;
  // If the target exists, the move already happened and the source holds only new files.
  if (await disk.exists(snapTarget)) await disk.removeTree(paths.snap);
  else if (await disk.exists(paths.snap)) await disk.rename(paths.snap, snapTarget);
  await disk.syncDirectory(target);
  await disk.makeDirectory(paths.snap);
  await disk.syncDirectory(paths.member);
  return [walTarget, snapTarget];
}

async function moveSegments(disk: Disk, from: string, to: string): Promise<void> {
  const segments = ((await disk.list(from)) ?? []).filter((name) => name.endsWith(".wal"));
  if (segments.length === 0) return;
  await disk.makeDirectory(to);
  await disk.syncDirectory(to.slice(0, to.lastIndexOf("/")));
  const moved = new Set(await disk.list(to));
  for (const name of segments) {
    if (moved.has(name)) await disk.remove(`${from}/${name}`);
    else await disk.rename(`${from}/${name}`, `${to}/${name}`);
  }
  await disk.syncDirectory(to);
  await disk.syncDirectory(from);
}

/** All members except this one. */
export function othersOf({ memberId, members }: Identity): MemberRecord[] {
  return members.filter((member) => member.id !== (memberId as MemberId));
}
