/** init: lets a first deployment start with an empty store. */
import { resolve } from "node:path";
import { type Initialized, initBackup, initDirectory } from "../../add-ons/recovery/tools/init.ts";
import { systemDisk } from "../../base/system/disk.ts";
import { systemRandom } from "../../base/system/random.ts";
import { type Command, ExitError } from "../cobra/command.ts";
import type { ToolIo } from "../cobra/tool-io.ts";
import { type Call, orFail, Status } from "./context.ts";
import { becomeOwnerOf, RECORD_URL_FLAG, recordOptions } from "./record-flags.ts";
import { newSecretLine } from "./secret-commands.ts";

const OUTCOMES: Readonly<Record<Initialized, string>> = {
  initialized: "Initialized. The members may now start with an empty store.",
  "in-use": "There is a store already, so nothing was changed.",
};

export const init: Command<ToolIo> = {
  use: "init (<backup url> | --data-dir <directory>) [options]",
  short: "Lets a first deployment start with an empty store",
  long: [
    "A member without data that has a backup, peers or a DNS name waits until it can join or restore, or until this command has run.",
    "Run it once: with the backup's URL, or without a backup beside any one replica. It changes nothing once there is a store.",
  ].join("\n"),
  flags: [
    { name: "data-dir", kind: "string", help: "For replicas without a backup: the data directory of one of them" },
    RECORD_URL_FLAG,
    { name: "generate-secret", kind: "bool", help: "Also print a new cluster secret" },
    { name: "replace", kind: "bool", help: "Let an empty store replace the one at the URL, which stops serving. Its backup is kept" },
  ],
  run: async (call) => {
    const outcome = await orFail("open", () => run(call));
    call.context.stderr(`${OUTCOMES[outcome]}\n`);
    if (!call.flags.bool("generate-secret")) return;
    if (outcome === "in-use") throw new ExitError(Status.error, "no secret was generated, because the store has its own");
    call.context.stdout(newSecretLine());
  },
};

async function run(call: Call): Promise<Initialized> {
  const { args, flags } = call;
  const directory = flags.string("data-dir");
  if (args.length + Number(directory !== "") !== 1)
    throw new ExitError(Status.badArguments, "init takes either a backup URL or --data-dir");
  if (directory === "") return initBackup({ ...(await recordOptions(call)), mustReplace: flags.bool("replace") });
  const unused = ["record-url", "replace"].find((name) => flags.has(name));
  if (unused !== undefined) throw new ExitError(Status.badArguments, `--data-dir and --${unused} cannot be combined`);
  await becomeOwnerOf(resolve(directory));
  return initDirectory(resolve(directory), { disk: systemDisk(), random: systemRandom() });
}
