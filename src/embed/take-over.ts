/** The data of an etcd that a member finds where its own is to be: taken over, or refused in one line that says what to do. */
import { constants, open } from "node:fs/promises";
import { systemFileLocks } from "../backend/index.ts";
import { shellWord } from "../base/shell-word.ts";
import { findEtcdFiles } from "../etcd-files/index.ts";
import { BootstrapError, type ServerConfig, type ServerPorts } from "../server/index.ts";

/** @throws BootstrapError when it cannot be taken over: nothing was changed then; the signal's reason; the disk's error */
export async function takeOverEtcd(config: ServerConfig, ports: ServerPorts, signal: AbortSignal): Promise<void> {
  const { dataDirectory, walDirectory: wal, inMemory } = config;
  const { disk } = ports;
  if (inMemory) return;
  const found = await findEtcdFiles(disk, { snap: `${dataDirectory}/member/snap`, wal });
  if (!found.database && !found.log && !(await disk.exists(`${dataDirectory}/member/taking-over`))) return;
  // Loaded for the one start in the life of a member that needs it.
  const { takeOver, TakeoverRefusedError } = await import("../backup/index.ts");
  try {
    await takeOver({ ...config, ...ports, lockLogFile, signal });
  } catch (error) {
    if (!(error instanceof TakeoverRefusedError)) throw error;
    const refusal = `the data of etcd in ${dataDirectory} was not taken over: ${error.message}. Nothing was changed`;
    throw new BootstrapError(error.remedy !== undefined ? `${refusal}. ${restoreAdvice(config)}` : refusal, { cause: error });
  }
}

/** As etcd locks it; without such locks nobody can be noticed. */
async function lockLogFile(path: string): Promise<{ close(): Promise<void> } | undefined> {
  const file = await open(path, constants.O_RDWR);
  if (systemFileLocks()?.tryLock(file.fd, "exclusive") !== false) return file;
  await file.close();
  return undefined;
}

/** With a command to be pasted into a shell. */
function restoreAdvice(config: ServerConfig): string {
  const { dataDirectory, name, initialClusterToken, initialAdvertisePeerUrls } = config;
  const initialCluster = config.initialCluster.flatMap(({ name, urls }) => urls.map((url) => `${name}=${url}`)).join(",");
  const flags = [
    ...["--data-dir", `${dataDirectory}.holdfast`, "--name", name],
    ...(initialCluster === "" ? [] : ["--initial-cluster", initialCluster]),
    ...["--initial-cluster-token", initialClusterToken, "--initial-advertise-peer-urls", initialAdvertisePeerUrls.join(",")],
  ];
  const database = shellWord(`${dataDirectory}/member/snap/db`);
  const command = ["holdfastutl snapshot restore", database, "--skip-hash-check", ...flags.map(shellWord)].join(" ");
  return (
    `What its database holds can begin a new cluster: while no etcd runs on it, make a data directory of it, and start with that one: ${command}; ` +
    "the members of a cluster must all be made of one and the same file"
  );
}
