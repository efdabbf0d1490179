/** Compares the options of the processes that share a data directory. */
import { createHash } from "node:crypto";
import { shownValue } from "../../base/text/redaction.ts";

/** A digest of each option that is set, by name. Passwords and credentials are not part of it. */
export type HostOptions = Readonly<Record<string, string>>;

/** They belong to the process, and not to the member. */
const OF_THE_PROCESS: ReadonlySet<string> = new Set([
  ...["dataDir", "address", "credentials", "leaveOnClose", "thread"],
  ...["logger", "clock", "random", "disk", "defer", "passwords", "mutants"],
]);
/** They are long and random, so a digest reveals nothing. Two that differ must not look alike. */
const SECRETS: readonly string[] = ["secret", "clusterSecret", "clusterSecretFile"];
/** The backup, the ports and their secret, which are worth a restart of the member elsewhere. */
const DUTIES: readonly string[] = [
  ...["backupUrl", "backupRecordUrl", "failover", "peers", "dns"],
  ...["listenClientUrls", "listenClientHttpUrls", "listenMetricsUrls", "listenPeerUrls"],
  ...SECRETS,
];

export function hostOptionsOf(config: object): HostOptions {
  const options: Record<string, string> = {};
  for (const [name, value] of Object.entries(config)) {
    if (OF_THE_PROCESS.has(name) || value === undefined || value === null || (value === false && DUTIES.includes(name))) continue;
    // A list equals its entries with commas, and an empty one is not set.
    const text = [value].flat().map(textOf).join();
    if (text === "") continue;
    const shown = SECRETS.includes(name) ? text : shownValue(name.replace(/[A-Z]/g, "-$&"), text);
    options[name] = createHash("sha256").update(shown).digest("hex").slice(0, 16);
  }
  return options;
}

function textOf(value: unknown): string {
  return String(value) === "[object Object]" ? JSON.stringify(value) : String(value);
}

export function hasPeers(options: HostOptions): boolean {
  return "peers" in options || "dns" in options;
}

/**
 * Whether a process with `one` should host instead of one with `other`. This is a strict partial
 * order, so the member never moves back and forth. The member keeps all of its options that way,
 * such as its secret and its quota.
 */
export function outranks(one: HostOptions, other: HostOptions): boolean {
  return notInEffect(other, one).length === 0 && dutiesOf(one).length > dutiesOf(other).length;
}

/** Whether one process is a replica, and the other a script without peers that would yield to it. */
export function isScriptOfReplica(one: HostOptions, other: HostOptions): boolean {
  return hasPeers(one) !== hasPeers(other) && (outranks(one, other) || outranks(other, one));
}

/** The names in `wanted` that a host with `actual` lacks, or has with another value. */
export function notInEffect(wanted: HostOptions, actual: HostOptions): string[] {
  return Object.keys(wanted)
    .filter((name) => wanted[name] !== actual[name])
    .sort();
}

export function dutiesOf(options: HostOptions): string[] {
  return DUTIES.filter((name) => name in options);
}
