/** All commands of the client tool, put together. */
import type { Command, Tool } from "../cobra/command.ts";
import { completionCommand } from "../cobra/completion.ts";
import type { ToolIo } from "../cobra/tool-io.ts";
import { flagLines } from "../cobra/usage.ts";
import { versionText } from "../cobra/version.ts";
import { auth, role, user } from "./auth-commands.ts";
import { check } from "./check-commands.ts";
import { elect, lock } from "./concurrency-commands.ts";
import { GLOBAL_FLAGS } from "./context.ts";
import { doctor } from "./doctor/command.ts";
import { endpoint } from "./endpoint-commands.ts";
import { compaction, del, get, put } from "./kv-commands.ts";
import { lease } from "./lease-commands.ts";
import { limit } from "./limit-commands.ts";
import { alarm, defrag, downgrade, moveLeader, snapshot } from "./maintenance-commands.ts";
import { member } from "./member-commands.ts";
import { makeMirror } from "./mirror-command.ts";
import { restorePrefix } from "./restore-prefix-command.ts";
import { txn } from "./txn-command.ts";
import { usage } from "./usage-command.ts";
import { watch } from "./watch-command.ts";

const NAME = "holdfastctl";

const Group = {
  kv: "Key-value commands",
  cluster: "Cluster maintenance commands",
  concurrency: "Concurrency commands",
  auth: "Authentication commands",
  utility: "Utility commands",
} as const;

function grouped(group: string, commands: readonly Command<ToolIo>[]): Command<ToolIo>[] {
  return commands.map((command) => {
    if (command.commands === undefined || command === snapshot) return { ...command, group };
    return { ...command, group, listed: `${command.short}. Use \`${NAME} ${command.use} --help\` to see subcommands` };
  });
}

const options: Command<ToolIo> = {
  use: "options",
  short: "Show the global command-line flags",
  run: ({ context }) => context.stdout(`The following options can be passed to any command:\n\n${flagLines(GLOBAL_FLAGS).join("\n")}\n`),
};

const version: Command<ToolIo> = {
  use: "version",
  short: `Prints the version of ${NAME}`,
  run: ({ context }) => context.stdout(versionText("etcdctl")),
};

const commands: readonly Command<ToolIo>[] = [
  ...grouped(Group.kv, [get, put, del, txn, compaction, watch, lease]),
  ...grouped(Group.cluster, [alarm, defrag, doctor, endpoint, moveLeader, member, snapshot, downgrade, usage, limit]),
  ...grouped(Group.concurrency, [lock, elect]),
  ...grouped(Group.auth, [auth, user, role]),
  ...grouped(Group.utility, [makeMirror, restorePrefix, check, version, options]),
];

export const ctlTool: Tool<ToolIo> = {
  use: NAME,
  short: "A command line client for etcd clusters, of holdfast or of etcd.",
  persistentFlags: GLOBAL_FLAGS,
  commands: [...commands, completionCommand(NAME, commands, { group: Group.utility })],
  hint: `Use "${NAME} options" for a list of global command-line options (applies to all commands).`,
};
