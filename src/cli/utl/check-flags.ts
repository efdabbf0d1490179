/** Checks etcd's command line with the code of the server command, without starting anything. */
import { readFileSync } from "node:fs";
import { ConfigError, resolveConfig } from "../../config/index.ts";
import { UsageError } from "../flags.ts";
import { createLogger } from "../log.ts";
import { withOwnProcessDefaults } from "../own-process.ts";
import { type ProcessIo, readSettings } from "../run.ts";

const NO_START = "holdfast would not start with these flags: ";
const LOCKOUT =
  "holdfast would reject clients that etcd accepts: with --auto-tls, etcd ignores --client-cert-auth and --trusted-ca-file, " +
  "but holdfast requires a client certificate. Remove those two flags to keep etcd's behaviour";

/** Why holdfast cannot replace an etcd with these flags and variables. Undefined if it can. */
export function problemWithFlags(words: readonly string[], environment: ProcessIo["environment"]): string | undefined {
  let logged = "";
  const write = (line: string): void => {
    logged += line;
  };
  const log = createLogger({ level: "error", format: "json", streams: [{ write }], wallMs: Date.now });
  const io = { environment, versionText: "", stdout: () => undefined, readFile: (path: string) => readFileSync(path, "utf8") };
  try {
    const read = readSettings(words, io, log);
    if ("status" in read) return NO_START + (logged === "" ? "--help and --version start no server" : logged.trimEnd());
    const { client } = resolveConfig(withOwnProcessDefaults(read.config), { problems: read.problems }).tls;
    return client?.selfSigned === true && client.demandsCertificates ? LOCKOUT : undefined;
  } catch (error) {
    // The usage text follows the first line.
    if (error instanceof UsageError) return NO_START + error.message.split("\n")[0];
    if (ConfigError.is(error)) return NO_START + error.message;
    throw error;
  }
}
