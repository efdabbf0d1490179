/** The flags and the progress lines of the commands that read a continuous backup. */

import type { ArchiveOptions, PointOptions } from "../add-ons/continuous-backup/tools/open-archive.ts";
import { parseDurationMs } from "../base/text/go-duration.ts";
import { ExitError, type Invocation } from "./cobra/command.ts";
import type { FlagSpec } from "./cobra/flags.ts";
import type { ToolIo } from "./cobra/tool-io.ts";

const BAD_ARGUMENTS = 128;
const PROGRESS_MS = 2000;

export const IDENTITY_FLAG: FlagSpec = { name: "identity", kind: "string", help: "File with the age secret key of an encrypted backup" };
export const TIMELINE_FLAG: FlagSpec = { name: "timeline", kind: "string", help: "The timeline, as `backup list` names it" };

export const POINT_FLAGS: readonly FlagSpec[] = [
  { name: "to-revision", kind: "uint", help: "Restore this revision (default: the newest state)" },
  { name: "to-time", kind: "string", help: 'Restore the state at this time, such as 2027-01-31T14:05:00Z or "10m ago"' },
  TIMELINE_FLAG,
  { name: "branch", kind: "string", help: "The branch to follow, if a restore reports that copies of a data directory differ" },
  IDENTITY_FLAG,
];

/** Progress and warnings go to stderr. */
export function archiveOptions({ flags, context }: Invocation<ToolIo>, url: string, identity = flags.string("identity")): ArchiveOptions {
  let reportedMs = performance.now();
  return {
    url,
    identityFile: identity || undefined,
    pluginUser: {
      show: (message) => context.stderr(`${message}\n`),
      readSecret: async (prompt) => (context.stdin.isTerminal ? context.stdin.readSecret(prompt) : undefined),
    },
    onWarning: (message) => context.stderr(`Warning: ${message}\n`),
    onProgress(status) {
      if (performance.now() - reportedMs < PROGRESS_MS) return;
      reportedMs = performance.now();
      context.stderr(`${status}\n`);
    },
  };
}

/** @throws ExitError */
export function pointOptions(call: Invocation<ToolIo>, url: string): PointOptions {
  return { ...archiveOptions(call, url), target: targetOf(call), timeline: call.flags.string("timeline") || undefined };
}

/** @throws ExitError */
export function targetOf({ flags }: Invocation<ToolIo>): PointOptions["target"] {
  if (flags.has("to-revision") && flags.has("to-time"))
    throw new ExitError(BAD_ARGUMENTS, "--to-revision and --to-time cannot be combined");
  const revision = flags.has("to-revision") ? Number(flags.integer("to-revision")) : undefined;
  const timeMs = flags.has("to-time") ? parseTime(flags.string("to-time"), Date.now()) : undefined;
  return { revision, timeMs, branch: flags.string("branch") || undefined };
}

/** Returns ms since 1970. A time without a zone is rejected, because a guess could be hours off. */
export function parseTime(text: string, nowMs: number): number {
  const ago = /^((?:\d+(?:\.\d+)?(?:h|m|s|ms))+) ago$/.exec(text)?.[1];
  if (ago !== undefined) return Math.floor(nowMs - parseDurationMs(ago));
  const day = /^(\d{4}-\d\d-\d\d)[T ]\d\d:\d\d(:\d\d([.,]\d+)?)?(Z|[+-]\d\d:?\d\d)$/.exec(text)?.[1];
  const timeMs = day === undefined ? Number.NaN : Date.parse(text.replace(" ", "T").replace(",", "."));
  // `Date.parse` turns February 30 into a day of March.
  if (!Number.isNaN(timeMs) && new Date(`${day}T00:00Z`).toISOString().startsWith(day as string)) return timeMs;
  throw new ExitError(
    BAD_ARGUMENTS,
    `--to-time ${JSON.stringify(text)} is neither a time with a zone, such as 2027-01-31T14:05:00Z, nor one like "10m ago"`,
  );
}

export function timeText(ms: number): string {
  return new Date(ms).toISOString();
}
