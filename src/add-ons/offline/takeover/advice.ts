/**
 * Builds the advice for an operator after a takeover of etcd's data was rejected.
 *
 * Invariant: no advice creates a second writable cluster with the id of the live one. A restore
 * with the member's own flags would, because `--initial-cluster` names only the first member on the
 * node where a cluster was founded. So a restore is advised only if the cluster may have no other
 * member, and always with a new token.
 */
import { shellWord } from "../../../base/text/shell-word.ts";
import type { ServerConfig } from "../../../server/config/config.ts";
import { hasOwnLogDirectory, takeoverPaths } from "./paths.ts";
import type { TakeoverRefusedError } from "./rejection.ts";

export interface AdviceOptions extends Pick<ServerConfig, "dataDirectory" | "walDirectory"> {
  /** A dry run does not know the member's flags. */
  readonly member?: Pick<ServerConfig, "name" | "initialAdvertisePeerUrls">;
  readonly wallMs: number;
}

/** Clients may have seen revisions that the restored data lacks. */
const BUMP = "--bump-revision 1000000000 --mark-compacted";

const NEEDS_QUORUM =
  "The removal needs a quorum without this member, which a cluster of two lacks. " +
  'Without one, follow "Recovering from quorum loss" in docs/operations/disaster-recovery.md on another voter instead';

/** Sentences without the last full stop. Undefined if the rejection itself says what to do. */
export function adviceFor({ remedy, memberCount }: TakeoverRefusedError, options: AdviceOptions): string | undefined {
  if (remedy === undefined) return undefined;
  const rejoin = rejoinSteps(options);
  const replace = `run \`holdfastctl member remove ID\` against another member, ${rejoin}`;
  if (remedy === "removed") return `To join the cluster again as a new member, ${rejoin}`;
  // A database that disagrees with the log may list members that do not exist.
  const isListTrusted = remedy !== "members-disagree";
  if (isListTrusted && memberCount !== undefined && memberCount > 1) {
    return (
      `The cluster has other members, so replace this one: ${replace}. ${NEEDS_QUORUM}. ` +
      "Do not restore this member alone, which would create a second cluster"
    );
  }
  const warning = isListTrusted ? "" : "Do not remove a member that only the database lists, because etcd 3.6 crashes on that. ";
  return (
    `${warning}If the cluster has other members, replace this one: ${replace}. ` +
    `Only if it has no other member, ${restoreSteps(remedy !== "database-unusable", options)}`
  );
}

function rejoinSteps({ dataDirectory, walDirectory, member }: AdviceOptions): string {
  const paths = takeoverPaths(dataDirectory, walDirectory);
  const files = hasOwnLogDirectory(paths) ? `${paths.member} and the contents of ${walDirectory}` : paths.member;
  const peer =
    member === undefined
      ? "NAME --peer-urls URL"
      : `${shellWord(member.name)} --peer-urls ${shellWord(member.initialAdvertisePeerUrls.join(","))}`;
  return (
    `move ${files} away, run \`holdfastctl member add ${peer}\`, and start holdfast with the ` +
    "--initial-cluster that this prints and --initial-cluster-state existing"
  );
}

/** Stays inside the data directory, which may be a mount point. */
function restoreSteps(isDatabaseUsable: boolean, { dataDirectory, walDirectory, member, wallMs }: AdviceOptions): string {
  const paths = takeoverPaths(dataDirectory, walDirectory);
  const what = isDatabaseUsable ? "restore its database, which may lack the last writes" : "restore your latest backup";
  if (member === undefined) return `${what}, with \`holdfastutl snapshot restore\` and a new --initial-cluster-token`;
  const { name, initialAdvertisePeerUrls: urls } = member;
  const token = `restored-${Math.floor(wallMs / 1000)}`;
  const restored = `${dataDirectory}/${token}`;
  const flags = [
    ...["--data-dir", restored, "--name", name, "--initial-cluster", urls.map((url) => `${name}=${url}`).join(",")],
    ...["--initial-advertise-peer-urls", urls.join(","), "--initial-cluster-token", token],
  ];
  const source = isDatabaseUsable ? `${shellWord(`${paths.snap}/db`)} --skip-hash-check` : "BACKUP";
  const commands = [
    `holdfastutl snapshot restore ${source} ${BUMP} ${flags.map(shellWord).join(" ")}`,
    `mv ${shellWord(paths.member)} ${shellWord(`${restored}/member.etcd`)}`,
    `mv ${shellWord(`${restored}/member`)} ${shellWord(paths.member)}`,
  ];
  const start = hasOwnLogDirectory(paths) ? "start holdfast without --wal-dir" : "start holdfast again";
  return `${what}: run \`${commands.join(" && ")}\` as the user that runs the server, and ${start}`;
}
