/** backup list, verify, restore, delete and keygen: the commands for a continuous backup. */
import { writeFile } from "node:fs/promises";
import { deleteFromArchive } from "../../add-ons/continuous-backup/tools/delete.ts";
import { generateKeys, type ListedTimeline, listArchive, verifyArchive } from "../../add-ons/continuous-backup/tools/inspect.ts";
import { type RestoredPoint, restoreToDirectory, restoreToFile } from "../../add-ons/continuous-backup/tools/restore.ts";
import { promote as promoteStore } from "../../add-ons/recovery/tools/promote.ts";
import { shellWord } from "../../base/text/shell-word.ts";
import { archiveOptions, IDENTITY_FLAG, POINT_FLAGS, pointOptions, TIMELINE_FLAG, timeText } from "../backup-flags.ts";
import { type Command, ExitError } from "../cobra/command.ts";
import type { ToolIo } from "../cobra/tool-io.ts";
import { type Answer, type Call, exactly, formatOf, logTo, orFail, patienceOf, Status, show } from "./context.ts";
import { RECORD_URL_FLAG, recordOptions } from "./record-flags.ts";
import { MEMBER_FLAGS, memberSettings } from "./snapshot-commands.ts";

const HEADINGS = ["TIMELINE", "FROM REVISION", "FROM TIME", "TO REVISION", "TO TIME"];

function rangesAnswer(timelines: readonly ListedTimeline[]): Answer {
  const lines: string[] = [];
  for (const { name, parent, state, ranges, isRestorableToEnd } of timelines) {
    lines.push(`timeline ${name}`);
    if (parent !== undefined) lines.push(`  continues ${parent}`);
    if (state === "expiring") lines.push("  expires with the retention, because a later timeline has all its changes");
    if (state === "kept") lines.push("  is kept until you delete it, and may have changes that no other timeline has");
    for (const [at, { from, to }] of ranges.entries()) {
      const before = ranges[at - 1]?.to;
      if (before !== undefined && before.index < from.index)
        lines.push(`  gap from ${timeText(before.timeMs)} to ${timeText(from.timeMs)}`);
      lines.push(`  revisions ${from.revision} to ${to.revision}, from ${timeText(from.timeMs)} to ${timeText(to.timeMs)}`);
    }
    if (!isRestorableToEnd)
      lines.push("  the newest changes are not restorable: a snapshot is still being uploaded, or an object is missing or damaged");
  }
  const ranges = timelines.flatMap(({ name, ranges }) =>
    ranges.map(({ from, to }) => ({
      timeline: name,
      fromRevision: from.revision,
      fromTime: timeText(from.timeMs),
      toRevision: to.revision,
      toTime: timeText(to.timeMs),
    })),
  );
  return {
    simple: lines.join("\n"),
    json: { ranges, timelines: timelines.map(({ name, parent, state }) => ({ timeline: name, continues: parent, state })) },
    fields: ranges.flatMap((range) => Object.entries(range).map(([name, value]) => [name, String(value)] as const)),
    table: { headings: HEADINGS, rows: ranges.map((range) => Object.values(range).map(String)) },
  };
}

const list: Command<ToolIo> = {
  use: "list <url>",
  short: "Shows the restorable ranges of a continuous backup",
  flags: [{ name: "latest", kind: "bool", help: "Only what follows the newest snapshot of each timeline, which is much faster" }],
  checkArgs: exactly(1),
  run: async (call) => {
    formatOf(call);
    const options = { ...archiveOptions(call, call.args[0] as string, ""), latest: call.flags.bool("latest") };
    show(call, rangesAnswer(await orFail("open", () => listArchive(options))));
  },
};

const verify: Command<ToolIo> = {
  use: "verify <url>",
  short: "Reads and checks every object of a continuous backup",
  flags: [TIMELINE_FLAG, IDENTITY_FLAG],
  checkArgs: exactly(1),
  run: async (call) => {
    formatOf(call);
    const options = { ...archiveOptions(call, call.args[0] as string), timeline: call.flags.string("timeline") || undefined };
    const { timelines, problems, undecrypted } = await orFail("open", () => verifyArchive(options));
    const objects = timelines.reduce((sum, timeline) => sum + timeline.objects, 0);
    const answer = rangesAnswer(timelines);
    const simple = problems.length === 0 ? `${answer.simple}\nAll ${objects} objects are intact.` : answer.simple;
    show(call, { ...answer, simple, json: { ...answer.json, objects, problems } });
    if (undecrypted > 0) options.onWarning(`${undecrypted} objects are encrypted: pass --identity to check that your key decrypts them`);
    if (problems.length > 0)
      throw new ExitError(Status.error, `the backup is damaged, and only the listed ranges are restorable:\n${problems.join("\n")}`);
  },
};

const REPLACE_FLAG = {
  name: "replace",
  kind: "bool",
  help: "The restored cluster takes the old one's place in the backup. Pass it after a disaster, and not for a drill",
} as const;

const restore: Command<ToolIo> = {
  use: "restore <url> (--data-dir <directory> | --output <file>) [options]",
  short: "Restores a point of a continuous backup to a data directory or a snapshot file",
  flags: [
    ...POINT_FLAGS,
    { name: "output", kind: "string", help: "Write a snapshot file in etcd's format instead of a data directory" },
    ...MEMBER_FLAGS,
    REPLACE_FLAG,
    {
      name: "bump-revision",
      kind: "uint",
      help: "How much to add to the restored revision (default: none for --output; for a data directory, a billion past the backup's newest)",
    },
    {
      name: "mark-compacted",
      kind: "bool",
      help: "Accepted for compatibility with `snapshot restore`: a bump always marks its revision as compacted",
    },
  ],
  checkArgs: exactly(1),
  run: async (call) => {
    const { flags } = call;
    formatOf(call);
    const output = flags.string("output");
    const unused = output === "" ? undefined : [...MEMBER_FLAGS, REPLACE_FLAG].find(({ name }) => flags.has(name));
    if (unused !== undefined) throw new ExitError(Status.badArguments, `--output and --${unused.name} cannot be combined`);
    const options = pointOptions(call, call.args[0] as string);
    const bump = flags.has("bump-revision") ? Number(flags.integer("bump-revision")) : undefined;
    if (output !== "") {
      const point = await orFail("open", () => restoreToFile(output, { ...options, bump: bump ?? 0 }));
      const advice = `To keep revisions from going back for clients, restore the file with --bump-revision ${point.safeBump} --mark-compacted.`;
      showRestored(call, point, output, point.bump === 0 ? [advice] : []);
      return;
    }
    const settings = { ...memberSettings(flags), logger: logTo(call) };
    const mustReplace = flags.bool("replace");
    const point = await orFail("open", () =>
      restoreToDirectory(settings, { ...options, bump: bump ?? "safe", mustReplace }, patienceOf(call)),
    );
    const target = options.target.timeMs === undefined ? `--to-revision ${point.revision}` : `--to-time ${timeText(options.target.timeMs)}`;
    const branch = options.target.branch === undefined ? "" : ` --branch ${options.target.branch}`;
    const advice = `Restore the other members with --timeline ${point.timeline} ${target}${branch} --bump-revision ${point.bump}${mustReplace ? " --replace" : ""}, and start none before all are restored.`;
    showRestored(call, point, settings.dataDir, point.restored.members.length > 1 ? [advice] : []);
  },
};

function showRestored(call: Call, { timeline, revision, timeMs, bump }: RestoredPoint, path: string, advice: readonly string[]): void {
  const json = { timeline, revision, time: timeText(timeMs), bumpRevision: bump, path };
  const lines = [
    `Restored revision ${revision} (${json.time}) of timeline ${timeline} to ${shellWord(path)}.`,
    ...(bump === 0
      ? []
      : [`The revision is now ${revision + bump}, and older ones are compacted, so watchers and caches will read again.`]),
    ...advice,
  ];
  show(call, {
    simple: lines.join("\n"),
    json,
    fields: Object.entries(json).map(([name, value]) => [name, String(value)]),
    table: { headings: ["TIMELINE", "REVISION", "TIME", "BUMP", "PATH"], rows: [Object.values(json).map(String)] },
  });
}

const remove: Command<ToolIo> = {
  use: "delete <url> --timeline <name>",
  short: "Deletes an older timeline of a continuous backup",
  flags: [TIMELINE_FLAG],
  required: ["timeline"],
  checkArgs: exactly(1),
  run: async (call) => {
    const name = call.flags.string("timeline");
    const objects = await orFail("open", () => deleteFromArchive(name, archiveOptions(call, call.args[0] as string, "")));
    call.context.stdout(`Deleted timeline ${name}, with ${objects} objects.\n`);
  },
};

const promote: Command<ToolIo> = {
  use: "promote <url> (--store <name> | --timeline <name>)",
  short: "Makes a store the owner of the backup, and its timeline the only current one",
  flags: [
    { name: "store", kind: "string", help: "The store, as a member that waits for this command names it" },
    TIMELINE_FLAG,
    RECORD_URL_FLAG,
  ],
  checkArgs: exactly(1),
  run: async (call) => {
    const [store, timeline] = [call.flags.string("store"), call.flags.string("timeline")];
    if ((store === "") === (timeline === "")) throw new ExitError(Status.badArguments, "promote takes either --store or --timeline");
    await orFail("open", async () => promoteStore(store === "" ? { timeline } : { store }, await recordOptions(call)));
    const chosen = store === "" ? `Timeline ${timeline}` : `Store ${store}`;
    call.context.stdout(`${chosen} is now the only current one. Any other cluster with this backup URL stops serving.\n`);
  },
};

const keygen: Command<ToolIo> = {
  use: "keygen <file>",
  short: "Writes a new age secret key to a file, and prints its public key for --backup-recipient",
  checkArgs: exactly(1),
  run: async ({ args, context }) => {
    const { identity, recipient } = await generateKeys();
    await orFail("open", () =>
      writeFile(args[0] as string, `# public key: ${recipient}\n${identity}\n`, { flag: "wx", mode: 0o600, flush: true }),
    );
    context.stdout(`${recipient}\n`);
  },
};

export const backup: Command<ToolIo> = {
  use: "backup",
  short: "Lists, verifies and restores a continuous backup (--backup-url)",
  commands: [remove, keygen, list, promote, restore, verify],
};
