/**
 * Decides from their reported status whether holdfast can replace a running cluster's etcd members.
 */
import { SERVER_VERSION } from "../../api/versions.ts";

export interface SeenMember {
  readonly name: string;
  /** Hexadecimal. */
  readonly id: string;
  readonly isLearner: boolean;
  readonly clientUrls: readonly string[];
  /** Undefined if it does not respond. */
  readonly status:
    | {
        readonly version: string;
        readonly isLeader: boolean;
        readonly databaseBytesInUse: number;
        readonly downgradeEnabled: boolean;
      }
    | undefined;
}

export interface SeenCluster {
  readonly members: readonly SeenMember[];
  /** Such as `CORRUPT`. */
  readonly alarms: readonly string[];
}

export interface Finding {
  /** Only "stop" blocks the migration. */
  readonly kind: "stop" | "note" | "do";
  readonly text: string;
}

/** Of etcd, by minor version of 3. */
const MINOR_MIN = 5;
const MINOR_MAX = 7;
/** The etcd versions that this release and the previous one report. */
const HOLDFAST_VERSIONS = [SERVER_VERSION, "3.7.1"];
/** The extra disk space for a takeover: 1.5 times the data, plus the WAL. */
const SPACE_FACTOR = 1.5;
const LOG_BYTES = 2 * 64_000_000;

export function judge({ members, alarms }: SeenCluster): readonly Finding[] {
  const findings: Finding[] = [];
  const add = (kind: Finding["kind"], text: string): number => findings.push({ kind, text });
  const minors = new Set<number>();
  for (const { name, id, isLearner, status } of members) {
    const called = name === "" ? id : name;
    if (name === "") add("stop", `member ${id} was added and has never started: start it, or remove it`);
    else if (status === undefined)
      add("stop", `member ${called} does not respond: start it before you stop another member, to keep quorum`);
    if (isLearner) add("note", `member ${called} is a learner: promote it first, or replace it like the others; it counts in no quorum`);
    if (status === undefined) continue;
    const [major = 0, minor = 0] = status.version.split(".").map(Number);
    if (!HOLDFAST_VERSIONS.includes(status.version)) minors.add(minor);
    if (major !== 3 || minor < MINOR_MIN)
      add("stop", `member ${called} is of version ${status.version}: bring the cluster to etcd 3.5 first`);
    else if (minor > MINOR_MAX)
      add("stop", `member ${called} is of version ${status.version}, later than 3.${MINOR_MAX}: use a newer holdfast`);
    if (status.downgradeEnabled)
      add("stop", `member ${called} says that a downgrade is under way: finish or cancel it (etcdctl downgrade cancel)`);
  }
  if (minors.size > 1) add("stop", "the members are of different versions: finish that upgrade first");
  // A member that was replaced already cannot be distinguished from etcd of the version that it
  // reports.
  const newest = members.filter(({ status }) => HOLDFAST_VERSIONS.includes(status?.version ?? "")).map(({ name }) => name);
  if (newest.length > 0 && [...minors].some((minor) => minor < MINOR_MAX)) {
    add(
      "note",
      `these members report the same version as holdfast does: ${newest.join(", ")}. ` +
        "Skip them if they run holdfast. If they run etcd, finish that upgrade first",
    );
  }
  if (alarms.includes("CORRUPT"))
    add("stop", "the alarm CORRUPT is raised: the members' data differ, and which of them is right has to be found out first");
  else if (alarms.length > 0) add("note", `alarms are raised, and stay so: ${alarms.join(", ")}`);
  if (findings.some(({ kind }) => kind === "stop")) return findings;
  for (const { name, status } of inOrder(members)) {
    const neededMb = Math.ceil(((status?.databaseBytesInUse ?? 0) * SPACE_FACTOR + LOG_BYTES) / 1_000_000);
    add(
      "do",
      `${name}: stop etcd, start holdfast with the same flags on the same data directory (${neededMb} MB must be free there), and wait until it serves`,
    );
  }
  // A learner rejects the request for a hash.
  const voters = members.filter(({ isLearner }) => !isLearner);
  if (voters.length > 1) {
    const endpoints =
      voters.length === members.length ? "--cluster" : `--endpoints ${voters.flatMap(({ clientUrls }) => clientUrls).join()}`;
    add(
      "do",
      `after each: compare the hashes of all voters at one recent revision (holdfastctl endpoint hashkv ${endpoints} --rev REVISION)`,
    );
  }
  return findings;
}

/** The leader last, so that leadership moves once. */
function inOrder(members: readonly SeenMember[]): readonly SeenMember[] {
  return [...members].sort((a, b) => Number(a.status?.isLeader === true) - Number(b.status?.isLeader === true));
}

const NOT_CHECKED =
  "note: this check cannot see the members' files, free disk space or flags. " +
  "Run `holdfastutl check-migration --data-dir DIR -- FLAGS` on each member's host before you stop it.";

export function findingLines(findings: readonly Finding[]): string {
  const steps = findings.filter(({ kind }) => kind === "do");
  const lines = findings.filter(({ kind }) => kind !== "do").map(({ kind, text }) => `${kind === "stop" ? "in the way" : "note"}: ${text}`);
  if (steps.length > 0)
    lines.push(
      NOT_CHECKED,
      "the endpoints show no problem. Replace one member after the other:",
      ...steps.map(({ text }, at) => `${at + 1}. ${text}`),
    );
  return lines.map((line) => `${line}\n`).join("");
}
