/** Operator mistakes that a member can detect before it takes part in the cluster. */
import type { MemberRecord } from "../../api/member-change.ts";
import { hexId, type MemberId } from "../../base/ids.ts";
import type { ServerConfig } from "../config.ts";
import { inOneSpelling } from "./advertised-urls.ts";
import { BootstrapError } from "./bootstrap-error.ts";

/**
 * The data of one member under the name and the URLs of another one: both would run under one id.
 */
export function rejectForeignData(config: ServerConfig, members: readonly MemberRecord[], memberId: MemberId): void {
  const owner = members.find((member) => member.id === memberId);
  const configured = members.find(({ id, name, peerUrls }) => id !== memberId && name === config.name && sameUrls(peerUrls, config));
  if (owner === undefined || configured === undefined || owner.name === config.name) return;
  throw new BootstrapError(
    `the data directory is that of member ${hexId(owner.id)} ("${owner.name}"), but name and peer URLs are those of member ${hexId(configured.id)} ("${config.name}")`,
  );
}

function sameUrls(urls: readonly string[], { initialAdvertisePeerUrls: own }: ServerConfig): boolean {
  const known = new Set(own.map(inOneSpelling));
  return urls.length === own.length && urls.every((url) => known.has(inOneSpelling(url)));
}

/** What to do with a member that has lost acknowledged state and is not healed automatically. */
export function replacementAdvice(memberId: MemberId): string {
  return (
    `Remove it from the cluster ("member remove ${hexId(memberId)}"), add it again, and start it with empty data and WAL directories, ` +
    'the --initial-cluster that "member add" prints, and --initial-cluster-state existing. ' +
    "If the other members have no quorum without it, start one of them with --force-new-cluster instead"
  );
}

/** The member of another history may be the only one with the right data. */
export function otherHistoryAdvice(memberId: MemberId): string {
  return (
    "Check which side has the right data. If that member has, stop this cluster and start that member with --force-new-cluster. " +
    `If this cluster has: ${replacementAdvice(memberId)}`
  );
}

/** The message begins with etcd's text. */
export function alreadyBootstrapped(memberId: MemberId): BootstrapError {
  return new BootstrapError(
    `member ${hexId(memberId)} has already been bootstrapped: its data is gone, and without it the member could lose acknowledged writes. ` +
      `Check that the data directory is the right one. If the data is lost: ${replacementAdvice(memberId)}`,
  );
}

export const RESTORED_BESIDE_RUNNING = "this member was restored from a backup, but the cluster that it belonged to is still running";

export function otherHistoryText(finding: string, memberId: MemberId): string {
  return (
    `history mismatch: ${finding}. Members were restored, wiped or rolled back separately. This member's data is unchanged. ` +
    `If the other members have the right data: ${replacementAdvice(memberId)}. ` +
    "If this member has the right data, stop the others and start this one with --force-new-cluster. " +
    "To restore a backup, stop all members first and restore each from the same file"
  );
}

export function duplicateText(finding: string, memberId: MemberId): string {
  return (
    `another process already runs as member ${hexId(memberId)}: ${finding}. This data directory is probably a copy. ` +
    'To add a member, run "member add" and start it with an empty data directory. To move a member, stop the original first'
  );
}

/**
 * Whether the member may connect in place of a stale peer URL. A clone with the original's flags must
 * not, or it would take the original's vote. A replica announces its address instead.
 */
export function hasMoved(config: ServerConfig, recordedUrls: readonly string[] | undefined): boolean {
  return config.replica === undefined && recordedUrls !== undefined && !sameUrls(recordedUrls, config);
}
