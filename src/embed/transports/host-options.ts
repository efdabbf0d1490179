/** Compares the options of the processes that share a data directory. */
import { createHash } from "node:crypto";
import { shownValue } from "../../base/text/redaction.ts";

/** A digest of each option that is set, by name. Passwords and credentials are not part of it. */
export type HostOptions = Readonly<Record<string, string>>;

/** They belong to the process, and not to the member. */
const OF_THE_PROCESS: ReadonlySet<string> = new Set([
  ...["dataDir", "address", "credentials", "leaveOnClose", "thread"],
  ...["logger", "clock", "random", "disk", "defer", "passwords"],
]);
/** They are long and random, so a digest reveals nothing. Two that differ must not look alike. */
const SECRETS: readonly string[] = ["secret", "clusterSecret", "clusterSecretFile"];
/** The backup, the ports and their secret, for which a host hands the member over. */
const DUTIES: readonly string[] = [
  ...["backupUrl", "backupRecipient", "backupRecordUrl", "failover", "peers", "dns"],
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

/** The names in `wanted` that a host with `actual` lacks, or has with another value. */
export function notInEffect(wanted: HostOptions, actual: HostOptions): string[] {
  return Object.keys(wanted)
    .filter((name) => wanted[name] !== actual[name])
    .sort();
}

/** The duties of `options` that `other` lacks, or has with another value, such as another port. */
export function dutiesBeyond(options: HostOptions, other: HostOptions): string[] {
  return notInEffect(options, other).filter((name) => DUTIES.includes(name));
}

/**
 * Whether a process with `options` should host in place of one with `other`: it adds a duty and
 * drops none. This is a strict order, so the member never moves back and forth.
 */
export function outranks(options: HostOptions, other: HostOptions): boolean {
  return dutiesBeyond(options, other).length > 0 && dutiesBeyond(other, options).length === 0;
}
