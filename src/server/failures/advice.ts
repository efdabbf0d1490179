/** The advice in errors about a member's data. */
import { hexId, type MemberId } from "../../base/ids.ts";
import { shellWord } from "../../base/text/shell-word.ts";
import type { DataPaths } from "../config/directories.ts";

/** The command that makes a backup of what can be read, to be pasted into a shell. */
export function salvageCommand({ member, wal }: DataPaths): string {
  const data = member.slice(0, member.lastIndexOf("/"));
  const apart = wal === `${member}/wal` ? "" : ` --wal-dir ${shellWord(wal)}`;
  return `holdfastutl salvage salvaged.db --data-dir ${shellWord(data)}${apart}`;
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
