/** restore-prefix: writes keys from a continuous backup into the running cluster. */

import { EtcdError } from "../../base/errors.ts";
import { LEFT_OUT } from "../../layouts/undo-rule.ts";
import { POINT_FLAGS, pointOptions, timeText } from "../backup-flags.ts";
import { type Command, ExitError } from "../cobra/command.ts";
import { quoted } from "../cobra/go-format.ts";
import type { ToolIo } from "../cobra/tool-io.ts";
import { badArguments, type Call, type Ctl, Status, withCtl } from "./context.ts";
import { keyOf } from "./key-ranges.ts";
import { type Difference, type Kind, PrefixRestore } from "./prefix-restore.ts";

/** Each kind of difference, the flag that resolves it, and what is then done. */
const KINDS: Readonly<Record<Kind, { readonly flag?: string; readonly action: string; readonly reason: string }>> = {
  deleted: { action: "create", reason: "deleted since then" },
  changed: { flag: "overwrite", action: "overwrite", reason: "changed since then" },
  created: { flag: "delete-new", action: "delete", reason: "created since then" },
  expired: { flag: "grant-leases", action: "create", reason: "deleted, and its lease is gone" },
  "changed-expired": { flag: "overwrite", action: "overwrite", reason: "changed since then, and its lease is gone" },
};

export const restorePrefix: Command<ToolIo> = {
  use: "restore-prefix <prefix> --from <url> [options]",
  short: "Brings the keys under a prefix back from a continuous backup, as new revisions",
  example: 'holdfastctl restore-prefix /app/ --from s3://bucket/cluster --to-time "10m ago"',
  flags: [
    { name: "from", kind: "string", help: "The backup's URL, as in --backup-url" },
    ...POINT_FLAGS,
    { name: "match", kind: "string", help: "Only keys that also match this regular expression" },
    { name: "overwrite", kind: "bool", help: "Also overwrite keys that have changed since then" },
    { name: "delete-new", kind: "bool", help: "Also delete keys that were created since then" },
    { name: "grant-leases", kind: "bool", help: "Also restore keys whose lease is gone, by granting it again with its TTL" },
    { name: "rerun-jobs", kind: "bool", help: "Also restore jobs that may have finished since then" },
    { name: "dry-run", kind: "bool", help: "Only show what would change" },
    { name: "yes", short: "y", kind: "bool", help: "Do not ask for confirmation" },
  ],
  required: ["from"],
  run: (call) => {
    const [prefix] = call.args;
    if (prefix === undefined || call.args.length > 1) throw badArguments("restore-prefix takes one prefix argument");
    if (!call.flags.has("to-time") && !call.flags.has("to-revision")) {
      throw badArguments("restore-prefix needs --to-time or --to-revision: a point before the keys were lost");
    }
    return withCtl(call, (ctl) => run(call, ctl, keyOf(prefix)));
  },
};

async function run(call: Call, ctl: Ctl, prefix: Uint8Array): Promise<void> {
  const { flags, context } = call;
  const options = pointOptions(call, flags.string("from"));
  const restore = new PrefixRestore(await ctl.connect(), ctl.timeoutMs, prefix, matcherOf(flags.string("match")));
  await restore.checkAccess();
  const { readPrefix } = await import("../../add-ons/continuous-backup/tools/read-prefix.ts");
  const archived = await readPrefix(prefix, options).catch((error: unknown) => {
    const isExpected = EtcdError.is(error) || (error as NodeJS.ErrnoException).syscall !== undefined;
    throw isExpected ? new ExitError(Status.error, (error as Error).message) : error;
  });
  const { differences, equal } = await restore.compare(archived);
  const whySkipped = ({ kind, leftOut }: Difference): string | undefined => {
    if (leftOut !== undefined && leftOut !== "finished") return LEFT_OUT[leftOut];
    const needed = [KINDS[kind].flag, kind === "changed-expired" ? "grant-leases" : undefined, leftOut && "rerun-jobs"];
    const missing = needed.flatMap((flag) => (flag === undefined || flags.bool(flag) ? [] : `--${flag}`));
    return missing.length === 0
      ? undefined
      : `${leftOut === undefined ? KINDS[kind].reason : LEFT_OUT[leftOut]}; needs ${missing.join(" ")}`;
  };
  context.stdout(`Comparing with revision ${archived.revision} (${timeText(archived.timeMs)}) of the backup:\n`);
  for (const difference of differences) {
    const { action, reason } = KINDS[difference.kind];
    const skipped = whySkipped(difference);
    context.stdout(`${(skipped === undefined ? action : "skip").padEnd(9)} ${quoted(difference.key)} (${skipped ?? reason})\n`);
  }
  const chosen = differences.filter((difference) => whySkipped(difference) === undefined);
  context.stdout(`${chosen.length} to restore, ${differences.length - chosen.length} skipped, ${equal} unchanged\n`);
  if (chosen.length === 0 || flags.bool("dry-run")) return;
  if (archived.mayBeEarlier && chosen.some(({ modRevision }) => modRevision !== 0)) {
    throw new ExitError(
      Status.error,
      "nothing was written, because the keys to overwrite or delete may have changed before the requested time: " +
        `to go back to the compared state anyway, replace --to-time with --to-revision ${archived.revision}`,
    );
  }
  if (!flags.bool("yes")) await confirm(context);
  const unwritten = await restore.apply(chosen, archived, (done) => options.onProgress(`restored ${done} of ${chosen.length} keys`));
  for (const { difference, rejection } of unwritten) {
    const [outcome, reason] = rejection ? ["rejected", rejection.message] : ["conflict", "it or its lease changed after the comparison"];
    context.stdout(`${outcome}  ${quoted(difference.key)} (${reason})\n`);
  }
  context.stdout(`Restored ${chosen.length - unwritten.length} of ${chosen.length} keys.\n`);
  if (unwritten.some(({ rejection }) => rejection !== undefined))
    throw new ExitError(
      Status.error,
      "some records were rejected to keep their indexes exact: fix the listed causes, and run the command again",
    );
  if (unwritten.length > 0)
    throw new ExitError(Status.error, "some keys changed during the restore, and were left alone: run the command again to compare them");
}

function matcherOf(pattern: string): RegExp {
  try {
    return new RegExp(pattern);
  } catch (error) {
    throw badArguments(`--match: ${(error as Error).message}`);
  }
}

async function confirm(io: ToolIo): Promise<void> {
  io.stderr("Write these changes? [y/N] ");
  const answer = await io.stdin.readLine();
  if (!/^y(es)?$/i.test(answer?.trim() ?? "")) throw new ExitError(Status.error, "nothing was written: confirm with y, or pass --yes");
}
