/** The result for people. */
import { isUtf8 } from "node:buffer";
import type { DiagnosedMember, Diagnosis, Finding } from "../../../api/diagnostics.contract.ts";
import { byteRate, count, duration, latency, perSecond, size, timeShare } from "../../../base/text/amounts.ts";
import { hexOf, nameOf } from "../../../observability/doctor/index.ts";
import type { Result } from "./survey.ts";

const WIDTH = 100;
const LISTED = 5;
const UNKNOWN = "-";

type Row = readonly string[];

export function linesOf(result: Result): string[] {
  const findings = result.findings.map(findingLines);
  if (result.members === undefined) return paragraphs([[result.headline], ...findings]);
  const { headline, members, traffic, notChecked, now } = result;
  const { prefixes, clients } = traffic;
  return paragraphs([
    [printable(headline)],
    ...findings,
    columns(["MEMBER", "ID", "ROLE", "VERSION", "LAG", "FSYNC P99", "DB SIZE", "QUOTA", "MEMORY"], members.map(memberRow)),
    columns(undefined, facts(result, now)),
    columns(
      ["BUSIEST PREFIXES", "READS", "WRITES"],
      prefixes.slice(0, LISTED).map((row) => [prefixText(row.prefix), perSecond(row.readsPerSecond), perSecond(row.writesPerSecond)]),
    ),
    columns(
      ["BUSIEST CLIENTS", "REQUESTS", "TIME", "BYTES"],
      clients
        .slice(0, LISTED)
        .map((row) => [row.client, perSecond(row.requestsPerSecond), timeShare(row.timeShare ?? 0), byteRate(row.bytesPerSecond ?? 0)]),
    ),
    titled(
      "Recent autopilot actions:",
      result.autopilot?.actions.slice(0, LISTED).map(({ atMs, summary, reason }) => `${ago(atMs, now)}: ${summary}, because ${reason}`) ??
        [],
    ),
    titled("Not checked:", notChecked),
  ]);
}

function findingLines({ severity, summary, advice }: Finding): string[] {
  const indent = " ".repeat(10);
  // A command stays on one line, so that it can be copied.
  const [, text = advice, command] = /^(.*:) (holdfastctl [^.]*)$/.exec(advice) ?? [];
  return [
    ...wrapped(summary, severity.toUpperCase().padEnd(indent.length), indent),
    ...wrapped(text, indent, indent),
    ...(command === undefined ? [] : [`${indent}  ${printable(command)}`]),
  ];
}

function memberRow(member: DiagnosedMember): Row {
  const { id, isUp, isLeader, isLearner, isStandby, product = UNKNOWN, status, vitals, quota } = member;
  const share = (usage: { usedBytes: number; limitBytes: number } | undefined): string =>
    usage === undefined ? UNKNOWN : `${Math.floor((usage.usedBytes / usage.limitBytes) * 100) || "<1"} %`;
  return [
    nameOf(member),
    hexOf(id),
    !isUp ? "DOWN" : isLeader ? "leader" : isStandby ? "standby" : isLearner ? "learner" : "follower",
    product,
    status?.behind === undefined ? UNKNOWN : count(status.behind),
    vitals?.fsync === undefined ? UNKNOWN : latency(vitals.fsync.p99Seconds),
    status === undefined ? UNKNOWN : size(status.storeBytes),
    share(quota),
    share(vitals?.memory),
  ];
}

/** A fact that no member reports has no row. */
function facts({ members, failureTolerance, autopilot, backup }: Diagnosis, now: number): Row[] {
  const voters = members.filter(({ isLearner }) => !isLearner);
  const standbys = members.filter(({ isStandby, isUp }) => isStandby && isUp).map(nameOf);
  const hasSettings = members.some(({ vitals }) => vitals?.isComplete === true);
  const ifKnown = (text: string): string | undefined => (hasSettings ? text : undefined);
  const rows = {
    "Failure tolerance": `${failureTolerance} (${voters.filter(({ isUp }) => isUp).length} of ${voters.length} voting members up)`,
    "Quota forecast": forecastOf(members, autopilot !== undefined),
    "Auto-compaction": compactionOf(members),
    "Certificate expiry": expiryOf(members, now),
    Autopilot: autopilot === undefined ? ifKnown("off") : `on, ${standbys.length === 0 ? "no standby" : `standby ${standbys.join(", ")}`}`,
    "Continuous backup":
      backup === undefined ? ifKnown("off") : `revision ${count(backup.archivedRevision)}, lag ${duration(backup.lagMs / 1000)}`,
    "Last backup error": backup?.lastError && `${ago(backup.lastError.atMs, now)}: ${backup.lastError.message}`,
  };
  return Object.entries(rows).flatMap(([name, text]) => (text === undefined ? [] : [[`${name}:`, text]]));
}

function forecastOf(members: readonly DiagnosedMember[], hasAutopilot: boolean): string | undefined {
  const observed = members.filter(({ quota, vitals }) => quota !== undefined && vitals?.growth !== undefined);
  if (observed.length === 0) return undefined;
  if (members.some(({ quota }) => quota !== undefined && quota.usedBytes >= quota.limitBytes)) return "full";
  const seconds = Math.min(...observed.flatMap(({ quota }) => quota?.fullInSeconds ?? []));
  if (!Number.isFinite(seconds)) return "not full within 30 days";
  return `full in about ${duration(seconds)} without compaction${hasAutopilot ? " (autopilot compacts when needed)" : ""}`;
}

/** Only the leader's setting has an effect. */
function compactionOf(members: readonly DiagnosedMember[]): string | undefined {
  const { autoCompaction: setting, autopilot } = members.find(({ isLeader }) => isLeader)?.vitals ?? {};
  if (setting === undefined) return undefined;
  if (setting.mode === "off") return autopilot === undefined ? "off" : "by autopilot, near the quota";
  return `keeps ${setting.mode === "periodic" ? duration(setting.seconds) : `${count(setting.revisions)} revisions`} of history`;
}

function expiryOf(members: readonly DiagnosedMember[], now: number): string | undefined {
  const all = members.flatMap((member) => member.vitals?.certificates?.map((one) => ({ ...one, name: nameOf(member) })) ?? []);
  const [first] = all.sort((a, b) => a.until - b.until);
  return first && `${first.until > now ? `in ${duration((first.until - now) / 1000)}` : "expired"} (${first.flag} of ${first.name})`;
}

function ago(time: number, now: number): string {
  return `${duration((now - time) / 1000)} ago`;
}

function paragraphs(blocks: readonly (readonly string[])[]): string[] {
  return blocks.filter((lines) => lines.length > 0).flatMap((lines, at) => (at === 0 ? lines : ["", ...lines]));
}

function titled(title: string, items: readonly string[]): string[] {
  return items.length === 0 ? [] : [title, ...items.flatMap((item) => wrapped(item, "- ", "  "))];
}

function columns(header: Row | undefined, body: readonly Row[]): string[] {
  if (body.length === 0) return [];
  const rows = (header === undefined ? body : [header, ...body]).map((row) => row.map(printable));
  const widthOf = (column: number): number => Math.max(...rows.map((row) => row[column]?.length ?? 0));
  return rows.map((row) => row.map((cell, column) => (column === row.length - 1 ? cell : cell.padEnd(widthOf(column)))).join("  "));
}

function wrapped(text: string, first: string, indent: string): string[] {
  const lines: string[] = [];
  for (const word of printable(text).split(/ (?!%)/)) {
    const last = lines.at(-1);
    if (last !== undefined && last.length + 1 + word.length <= WIDTH) lines[lines.length - 1] = `${last} ${word}`;
    else lines.push((last === undefined ? first : indent) + word);
  }
  return lines;
}

/** Names, keys and error texts come from users, so they must not control the terminal. */
function printable(text: string): string {
  return text.replace(/[\p{C}\p{Zl}\p{Zp}]/gu, (character) => {
    const code = (character.codePointAt(0) ?? 0).toString(16);
    return character < "\x80" ? `\\x${code.padStart(2, "0")}` : `\\u{${code}}`;
  });
}

/** A base64 key prefix as text. If it is not UTF-8, its bytes above ASCII are escaped. */
export function prefixText(base64: string): string {
  const bytes = Buffer.from(base64, "base64");
  if (isUtf8(bytes)) return bytes.toString("utf8");
  return bytes.toString("latin1").replace(/[\x80-\xff]/g, (byte) => `\\x${byte.charCodeAt(0).toString(16)}`);
}
