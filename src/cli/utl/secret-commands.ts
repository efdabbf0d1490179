/** secret: generates a cluster secret, and issues client certificates from it. */
import { randomBytes } from "node:crypto";
import { existsSync } from "node:fs";
import { mkdir, writeFile } from "node:fs/promises";
import { resolve } from "node:path";
import { shellWord } from "../../base/text/shell-word.ts";
import { type Command, ExitError } from "../cobra/command.ts";
import type { ToolIo } from "../cobra/tool-io.ts";
import { SECRET_FLAG, secretsOf } from "../secret-flags.ts";
import { exactly, orFail, Status } from "./context.ts";

const PRIVATE = { mode: 0o600, flag: "wx" } as const;

export function newSecretLine(): string {
  return `${randomBytes(32).toString("hex")}\n`;
}

const generate: Command<ToolIo> = {
  use: "generate [filename]",
  short: "Prints a new cluster secret, or writes it to a new file that only its owner can read",
  run: async ({ args: [path, ...more], context }) => {
    if (more.length > 0) throw new ExitError(Status.badArguments, "secret generate takes at most one file name");
    const line = newSecretLine();
    if (path === undefined) context.stdout(line);
    else await orFail("open", () => writeFile(path, line, PRIVATE));
  },
};

const issue: Command<ToolIo> = {
  use: "issue <user> [options]",
  short: "Issues a client certificate for a user",
  long: [
    "Writes ca.crt, tls.crt and tls.key, and prints the variables with which etcdctl uses them.",
    "With authentication enabled, the certificate logs in as that user. It can never act as a member.",
  ].join("\n"),
  flags: [
    SECRET_FLAG,
    { name: "no-user", kind: "bool", help: "Leave the user out, for the gRPC proxy and for JSON clients, which log in with a password" },
    { name: "output-dir", kind: "string", help: "The directory for the three files (default: <user>-certs)" },
    {
      name: "valid-for",
      kind: "duration",
      default: "0s",
      help: "How long the certificate is valid (default: as long as the secret is in use)",
    },
  ],
  checkArgs: exactly(1),
  run: async ({ args: [user = ""], flags, context }) => {
    const secrets = secretsOf(flags, context);
    const validMs = flags.durationMs("valid-for");
    if (secrets === undefined) throw new ExitError(Status.badArguments, "pass --cluster-secret-file, or set ETCD_CLUSTER_SECRET");
    if (!/^\P{Cc}{1,64}$/u.test(user)) throw new ExitError(Status.badArguments, "a user name in a certificate has 1 to 64 characters");
    if (flags.has("valid-for") && validMs <= 0) throw new ExitError(Status.badArguments, "--valid-for must be greater than 0");
    const { issueClientCertificate } = await import("../../net/tls/secret/client.ts");
    const commonName = flags.bool("no-user") ? undefined : user;
    const { ca, cert, key } = issueClientCertificate(secrets, commonName, validMs > 0 ? Date.now() + validMs : undefined);
    const directory = resolve(flags.string("output-dir") || `${encodeURIComponent(user)}-certs`);
    const files = [
      ["ETCDCTL_CACERT", resolve(directory, "ca.crt"), ca],
      ["ETCDCTL_CERT", resolve(directory, "tls.crt"), cert],
      ["ETCDCTL_KEY", resolve(directory, "tls.key"), key],
    ] as const;
    const existing = files.find(([, path]) => existsSync(path));
    if (existing !== undefined)
      throw new ExitError(Status.badArguments, `${existing[1]} exists; delete it, or choose another --output-dir`);
    await orFail("open", async () => {
      await mkdir(directory, { recursive: true });
      for (const [, path, text] of files) await writeFile(path, text, text === key ? PRIVATE : {});
    });
    context.stdout(`export ${files.map(([variable, path]) => `${variable}=${shellWord(path)}`).join(" ")}\n`);
  },
};

export const secret: Command<ToolIo> = {
  use: "secret <subcommand>",
  short: "Manages the cluster secret and its client certificates",
  commands: [generate, issue],
};
