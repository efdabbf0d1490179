/** How the tools get the cluster secret: by the same flag and variables as the server. */
import { readFileSync } from "node:fs";
import { readSecretFile, readSecrets } from "../base/net/cluster-secret.ts";
import { ExitError } from "./cobra/command.ts";
import type { FlagSet, FlagSpec } from "./cobra/flags.ts";
import type { ToolIo } from "./cobra/tool-io.ts";

const BAD_ARGUMENTS = 128;

export const SECRET_FLAG: FlagSpec = {
  name: "cluster-secret-file",
  kind: "string",
  help: "the cluster secret (file); default: ETCD_CLUSTER_SECRET_FILE, or the secret in ETCD_CLUSTER_SECRET",
};

/** Undefined if none is given. @throws ExitError */
export function secretsOf(flags: FlagSet, { environment }: Pick<ToolIo, "environment">): readonly string[] | undefined {
  const path = flags.string(SECRET_FLAG.name) || environment.ETCD_CLUSTER_SECRET_FILE;
  if (!path && !environment.ETCD_CLUSTER_SECRET) return undefined;
  const secrets = path ? readSecretFile(() => readFileSync(path)) : readSecrets(environment.ETCD_CLUSTER_SECRET);
  if (typeof secrets === "string") throw new ExitError(BAD_ARGUMENTS, `the cluster secret ${secrets}`);
  return secrets;
}
