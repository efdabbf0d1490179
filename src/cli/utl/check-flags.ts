/** Checks etcd's command line with the code of the server command, without starting anything. */
import { readFileSync } from "node:fs";
import { ConfigError, resolveConfig } from "../../config/index.ts";
import { UsageError } from "../flags.ts";
import { createLogger } from "../log.ts";
import { withOwnProcessDefaults } from "../own-process.ts";
import { type ProcessIo, readSettings } from "../run.ts";

/** Why holdfast would not start with these flags and variables. Undefined if it accepts them. */
export function whyFlagsRejected(words: readonly string[], environment: ProcessIo["environment"]): string | undefined {
  let logged = "";
  const write = (line: string): void => {
    logged += line;
  };
  const log = createLogger({ level: "error", format: "json", streams: [{ write }], wallMs: Date.now });
  const io = { environment, versionText: "", stdout: () => undefined, readFile: (path: string) => readFileSync(path, "utf8") };
  try {
    const read = readSettings(words, io, log);
    if ("status" in read) return logged === "" ? "--help and --version start no server" : logged.trimEnd();
    resolveConfig(withOwnProcessDefaults(read.config), { problems: read.problems });
    return undefined;
  } catch (error) {
    // The usage text follows the first line.
    if (error instanceof UsageError) return error.message.split("\n")[0];
    if (ConfigError.is(error)) return error.message;
    throw error;
  }
}
