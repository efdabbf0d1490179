/** snapshot status and restore. */

import { type RestoreSettings, restoreSnapshot, snapshotStatus } from "../../add-ons/offline/tools/store-tools.ts";
import { hexId } from "../../base/ids.ts";
import { type Command, ExitError } from "../cobra/command.ts";
import type { FlagSet, FlagSpec } from "../cobra/flags.ts";
import { siBytes } from "../cobra/go-format.ts";
import type { ToolIo } from "../cobra/tool-io.ts";
import { type Call, formatOf, logTo, orFail, patienceOf, Status, show } from "./context.ts";

function fileArgument({ args }: Call, command: string): string {
  const [path] = args;
  if (path === undefined || args.length > 1) throw new ExitError(Status.badArguments, `snapshot ${command} requires exactly one argument`);
  return path;
}

const status: Command<ToolIo> = {
  use: "status <filename>",
  short: "Gets backend snapshot status of a given file",
  long: "Reads and checks a whole snapshot file and prints a summary. Instead of a file, the store of a stopped member may be named: <data-dir>/member/snap/db.",
  run: async (call) => {
    formatOf(call);
    const path = fileArgument(call, "status");
    const { hash, revision, totalKey, totalSizeBytes, version } = await orFail("stat", () => snapshotStatus(path, patienceOf(call)));
    const hex = hash.toString(16);
    const size = siBytes(totalSizeBytes);
    show(call, {
      simple: [hex, revision, totalKey, size, version].join(", "),
      json: { hash, revision, totalKey, totalSize: totalSizeBytes, version },
      fields: [
        ["Hash", String(hash)],
        ["Revision", String(revision)],
        ["Keys", String(totalKey)],
        ["Size", String(totalSizeBytes)],
        ["Version", version],
      ],
      table: {
        headings: ["HASH", "REVISION", "TOTAL KEYS", "TOTAL SIZE", "VERSION"],
        rows: [[hex, String(revision), String(totalKey), size, version]],
      },
    });
  },
};

const DEFAULT_NAME = "default";
const DEFAULT_PEER_URL = "http://localhost:2380";

/** Describe the member that a restore creates. */
export const MEMBER_FLAGS: readonly FlagSpec[] = [
  { name: "data-dir", kind: "string", help: "The data directory to create" },
  { name: "wal-dir", kind: "string", help: "The WAL directory (default: inside the data directory)" },
  { name: "name", kind: "string", default: DEFAULT_NAME, help: "Name of this member" },
  {
    name: "initial-cluster",
    kind: "string",
    default: `${DEFAULT_NAME}=${DEFAULT_PEER_URL}`,
    help: "All members of the new cluster, as name=peer-url,...",
  },
  { name: "initial-cluster-token", kind: "string", default: "etcd-cluster", help: "Distinguishes clusters that have the same members" },
  {
    name: "initial-advertise-peer-urls",
    kind: "string",
    default: DEFAULT_PEER_URL,
    help: "Peer URLs of this member",
  },
];

export function memberSettings(flags: FlagSet): Omit<RestoreSettings, "skipHashCheck" | "bumpRevision" | "markCompacted" | "logger"> {
  const name = flags.string("name");
  const dataDir = flags.string("data-dir") || `${name}.etcd`;
  return {
    name,
    dataDir,
    walDir: flags.string("wal-dir") || `${dataDir}/member/wal`,
    initialCluster: flags.string("initial-cluster"),
    initialClusterToken: flags.string("initial-cluster-token"),
    initialAdvertisePeerUrls: flags.string("initial-advertise-peer-urls").split(","),
  };
}

const restore: Command<ToolIo> = {
  use: "restore <filename> --data-dir {output dir} [options]",
  short: "Restores an etcd member snapshot to an etcd directory",
  flags: [
    ...MEMBER_FLAGS,
    { name: "skip-hash-check", kind: "bool", help: "Do not check the file's hash (required for a store copied from a data directory)" },
    { name: "bump-revision", kind: "uint", help: "How much to add to the newest revision" },
    {
      name: "mark-compacted",
      kind: "bool",
      help: "Mark the newest revision, after it was bumped, as compacted (required with --bump-revision, invalid without it)",
    },
    {
      name: "initial-memory-map-size",
      kind: "uint",
      default: 10_737_418_240,
      help: "Accepted for compatibility with etcd; this store has no memory map",
    },
  ],
  run: async (call) => {
    const { flags } = call;
    const path = fileArgument(call, "restore");
    const bumpRevision = Number(flags.integer("bump-revision"));
    const markCompacted = flags.bool("mark-compacted");
    if (bumpRevision > 0 !== markCompacted) throw new ExitError(Status.badArguments, "--mark-compacted required if --revision-bump > 0");
    const member = memberSettings(flags);
    const { dataDir, walDir } = member;
    const logger = logTo(call);
    const facts = { path, "wal-dir": walDir, "data-dir": dataDir, "snap-dir": `${dataDir}/member/snap` };
    logger.info(facts, "restoring snapshot");
    const restored = await orFail("open", () =>
      restoreSnapshot(
        path,
        {
          ...member,
          skipHashCheck: flags.bool("skip-hash-check"),
          bumpRevision,
          markCompacted,
          logger,
        },
        patienceOf(call),
      ),
    );
    for (const added of restored.members) {
      const facts = { "cluster-id": hexId(restored.clusterId), "added-peer-id": hexId(added.id), "added-peer-peer-urls": added.peerUrls };
      logger.info(facts, "added member");
    }
    logger.info({ ...facts, revision: restored.revision, keys: restored.keyCount }, "restored snapshot");
  },
};

export const snapshot: Command<ToolIo> = {
  use: "snapshot",
  short: "Manages etcd node snapshots",
  commands: [restore, status],
};
