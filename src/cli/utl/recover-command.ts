/**
 * recover: replaces the cluster of a running replica, after a lost quorum or with an earlier state.
 */
import { open } from "node:fs/promises";
import { resolve } from "node:path";
import { offerBackup } from "../../add-ons/recovery/tools/offer.ts";
import { type RecoveryWish, recover as recoverCluster } from "../../add-ons/recovery/tools/recover.ts";
import { systemClock } from "../../base/system/clock.ts";
import { systemDisk } from "../../base/system/disk.ts";
import { systemRandom } from "../../base/system/random.ts";
import { IDENTITY_FLAG, POINT_FLAGS, targetOf } from "../backup-flags.ts";
import { type Command, ExitError } from "../cobra/command.ts";
import type { ToolIo } from "../cobra/tool-io.ts";
import { type Call, orFail, Status } from "./context.ts";
import { becomeOwnerOf, RECORD_URL_FLAG, recordOptions } from "./record-flags.ts";

const POINT_NAMES = ["to-time", "to-revision", "timeline", "branch"];

export const recover: Command<ToolIo> = {
  use: "recover (--data-dir <directory> | <backup url>) [options]",
  short: "Recovers replicas from a lost quorum, or returns them to a snapshot or a point in time",
  long: [
    "Run it once, beside any one running replica of joinCluster or `holdfast join`. It shows what may be lost, and asks for confirmation.",
    "By default it takes the newest state among the responding replicas and the continuous backup. The other replicas follow.",
    "With only the backup's URL, it runs anywhere, and lets replicas that wait without data restore the newest backup.",
  ].join("\n"),
  flags: [
    { name: "data-dir", kind: "string", help: "The data directory of a running replica." },
    ...POINT_FLAGS.filter((flag) => flag !== IDENTITY_FLAG),
    { name: "snapshot", kind: "string", help: "Restore this snapshot file, or standard input for -" },
    { name: "without-backup", kind: "bool", help: "Ignore the continuous backup, because it is damaged or unreachable" },
    { name: "take-over", kind: "bool", help: "Continue the backup of another service, which has another name or secret" },
    RECORD_URL_FLAG,
    { name: "dry-run", kind: "bool", help: "Only show what would happen" },
    { name: "yes", short: "y", kind: "bool", help: "Do not ask for confirmation" },
    { name: "wait", kind: "duration", default: "10m", help: "How long to wait for each step" },
  ],
  run: (call) => orFail("open", () => (call.args.length === 0 ? run(call, wishOf(call)) : offer(call))),
};

async function offer(call: Call): Promise<void> {
  const { args, flags, context } = call;
  if (args.length > 1) throw new ExitError(Status.badArguments, "recover takes at most one backup URL");
  const other = ["data-dir", "snapshot", "without-backup", ...POINT_NAMES].find((name) => flags.has(name));
  if (other !== undefined)
    throw new ExitError(Status.badArguments, `a backup URL and --${other} cannot be combined; pass --data-dir instead`);
  const options = { ...(await recordOptions(call)), takesOver: flags.bool("take-over") };
  if (await offerBackup({ ...options, confirm: (lines) => confirm(call, lines) }))
    context.stdout("Replicas without data now restore the backup by themselves. If they keep waiting, their log says why.\n");
}

function wishOf(call: Call): RecoveryWish {
  const { flags } = call;
  if (flags.string("data-dir") === "") throw new ExitError(Status.badArguments, "recover needs --data-dir or a backup URL");
  if (flags.has("record-url")) throw new ExitError(Status.badArguments, "--data-dir and --record-url cannot be combined");
  const [withoutBackup, takesOver] = [flags.bool("without-backup"), flags.bool("take-over")];
  const point = POINT_NAMES.find((name) => flags.has(name));
  const other = flags.has("snapshot") ? "snapshot" : withoutBackup && "without-backup";
  if (point !== undefined && other !== false) throw new ExitError(Status.badArguments, `--${point} and --${other} cannot be combined`);
  if (flags.string("snapshot") === "-" && !flags.bool("yes") && !flags.bool("dry-run"))
    throw new ExitError(Status.badArguments, "--snapshot - needs --yes or --dry-run, because the snapshot takes up standard input");
  if (flags.durationMs("wait") <= 0) throw new ExitError(Status.badArguments, "--wait must be greater than 0");
  if (point === undefined) return { from: { kind: flags.has("snapshot") ? "file" : "newest" }, withoutBackup, takesOver };
  return { from: { kind: "point", target: targetOf(call), timeline: flags.string("timeline") || undefined }, withoutBackup, takesOver };
}

async function run(call: Call, wish: RecoveryWish): Promise<void> {
  const { flags, context } = call;
  const [dataDirectory, path] = [resolve(flags.string("data-dir")), flags.string("snapshot")];
  const file = wish.from.kind === "file" && path !== "-" ? await open(path) : undefined;
  try {
    await becomeOwnerOf(`${dataDirectory}/member`);
    const recovered = await recoverCluster({
      ...{ dataDirectory, wish, disk: systemDisk(), clock: systemClock(), random: systemRandom(), waitMs: flags.durationMs("wait") },
      snapshot: path === "-" ? context.stdin.chunks() : file?.createReadStream(),
      onProgress: (status) => context.stderr(`${status}\n`),
      confirm: (lines) => confirm(call, lines),
    });
    if (recovered !== undefined)
      context.stdout(
        `Generation ${recovered.number} serves at revision ${recovered.revision}. The other replicas join it by themselves.\n`,
      );
  } finally {
    await file?.close();
  }
}

async function confirm({ flags, context }: Call, lines: readonly string[]): Promise<boolean> {
  context.stdout(`${lines.join("\n")}\n`);
  if (flags.bool("dry-run") || flags.bool("yes")) return !flags.bool("dry-run");
  context.stderr("Recover? [y/N] ");
  if (/^y(es)?$/i.test((await context.stdin.readLine())?.trim() ?? "")) return true;
  throw new ExitError(Status.error, "nothing was changed: confirm with y, or pass --yes");
}
