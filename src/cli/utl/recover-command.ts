/**
 * recover: replaces the cluster of a running replica, after a lost quorum or with an earlier state.
 */
import { open, stat } from "node:fs/promises";
import { resolve } from "node:path";
import { type RecoveryWish, recover as recoverCluster } from "../../add-ons/recovery/tools/recover.ts";
import { systemClock } from "../../base/system/clock.ts";
import { systemDisk } from "../../base/system/disk.ts";
import { systemRandom } from "../../base/system/random.ts";
import { IDENTITY_FLAG, POINT_FLAGS, targetOf } from "../backup-flags.ts";
import { type Command, ExitError } from "../cobra/command.ts";
import type { ToolIo } from "../cobra/tool-io.ts";
import { type Call, exactly, orFail, Status } from "./context.ts";

export const recover: Command<ToolIo> = {
  use: "recover --data-dir {data dir} [options]",
  short: "Recovers replicas from a lost quorum, or returns them to a snapshot or a point in time",
  long: [
    "Run it once, beside any one running replica of joinCluster or `holdfast join`. It shows what may be lost, and asks for confirmation.",
    "By default it takes the newest state among the responding replicas and the continuous backup. The other replicas follow.",
  ].join("\n"),
  flags: [
    { name: "data-dir", kind: "string", help: "Required. The data directory of a running replica." },
    ...POINT_FLAGS.filter((flag) => flag !== IDENTITY_FLAG),
    { name: "snapshot", kind: "string", help: "Restore this snapshot file, or standard input for -" },
    { name: "without-backup", kind: "bool", help: "Ignore the continuous backup, because it is damaged or unreachable" },
    { name: "dry-run", kind: "bool", help: "Only show what would happen" },
    { name: "yes", short: "y", kind: "bool", help: "Do not ask for confirmation" },
    { name: "wait", kind: "duration", default: "10m", help: "How long to wait for each step" },
  ],
  required: ["data-dir"],
  checkArgs: exactly(0),
  run: (call) => orFail("open", () => run(call, wishOf(call))),
};

function wishOf(call: Call): RecoveryWish {
  const { flags } = call;
  const withoutBackup = flags.bool("without-backup");
  const point = ["to-time", "to-revision", "timeline"].find((name) => flags.has(name));
  const other = flags.has("snapshot") ? "snapshot" : withoutBackup && "without-backup";
  if (point !== undefined && other !== false) throw new ExitError(Status.badArguments, `--${point} and --${other} cannot be combined`);
  if (flags.string("snapshot") === "-" && !flags.bool("yes") && !flags.bool("dry-run"))
    throw new ExitError(Status.badArguments, "--snapshot - needs --yes or --dry-run, because the snapshot takes up standard input");
  if (flags.durationMs("wait") <= 0) throw new ExitError(Status.badArguments, "--wait must be greater than 0");
  if (point === undefined) return { from: { kind: flags.has("snapshot") ? "file" : "newest" }, withoutBackup };
  return { from: { kind: "point", target: targetOf(call), timeline: flags.string("timeline") || undefined }, withoutBackup };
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

/** Under sudo, the replica could not read the request. `recover` reports a missing directory. */
async function becomeOwnerOf(directory: string): Promise<void> {
  const owner = process.getuid?.() === 0 ? await stat(directory).catch(() => undefined) : undefined;
  if (owner === undefined || owner.uid === 0) return;
  process.setgid?.(owner.gid);
  process.setuid?.(owner.uid);
}

async function confirm({ flags, context }: Call, lines: readonly string[]): Promise<boolean> {
  context.stdout(`${lines.join("\n")}\n`);
  if (flags.bool("dry-run") || flags.bool("yes")) return !flags.bool("dry-run");
  context.stderr("Recover? [y/N] ");
  if (/^y(es)?$/i.test((await context.stdin.readLine())?.trim() ?? "")) return true;
  throw new ExitError(Status.error, "nothing was changed: confirm with y, or pass --yes");
}
