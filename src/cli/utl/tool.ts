/** All commands of the tool for files, put together. */

import type { Command, Tool } from "../cobra/command.ts";
import { completionCommand } from "../cobra/completion.ts";
import type { ToolIo } from "../cobra/tool-io.ts";
import { versionText } from "../cobra/version.ts";
import { backup } from "./backup-commands.ts";
import { checkMigration } from "./check-migration-command.ts";
import { GLOBAL_FLAGS } from "./context.ts";
import { init } from "./init-command.ts";
import { recover } from "./recover-command.ts";
import { salvage } from "./salvage-command.ts";
import { secret } from "./secret-commands.ts";
import { snapshot } from "./snapshot-commands.ts";
import { defrag, hashKv, migrate } from "./store-commands.ts";
import { wal } from "./wal-commands.ts";

const NAME = "holdfastutl";

const version: Command<ToolIo> = {
  use: "version",
  short: `Prints the version of ${NAME}`,
  run: ({ context }) => context.stdout(versionText("etcdutl")),
};

const commands: readonly Command<ToolIo>[] = [
  backup,
  checkMigration,
  defrag,
  hashKv,
  init,
  migrate,
  recover,
  salvage,
  secret,
  snapshot,
  version,
  wal,
];

export const utlTool: Tool<ToolIo> = {
  use: NAME,
  short: "An administrative tool for the files of holdfast members, and for snapshots of holdfast and of etcd.",
  persistentFlags: GLOBAL_FLAGS,
  commands: [...commands, completionCommand(NAME, commands)],
  repeatsErrors: true,
};
