/**
 * holdfast in the place of a member of etcd, and etcd in its place again, by the commands that the
 * guide tells.
 */
import { spawn } from "node:child_process";
import { renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "./built.ts";
import type { Member, ProcessCluster } from "./process-cluster.ts";
import type { ServerKind } from "./server-process.ts";

const TOOL = join(ROOT, "dist/cli/etcdutl.js");

/** On the same data. */
export async function replace(cluster: ProcessCluster, member: Member, by: ServerKind): Promise<void> {
  await cluster.stop(member);
  member.kind = by;
  await cluster.start(member);
}

/** `version`: of that etcd. The directory that holdfast leaves is removed. */
export async function bringBack(cluster: ProcessCluster, member: Member, version: string, etcd: ServerKind): Promise<void> {
  await cluster.stop(member);
  const { dataDir } = member.spec;
  const output = `${dataDir}.etcd-${version}`;
  await run([TOOL, "migrate", "--to", `etcd-${version}`, "--data-dir", dataDir]);
  rmSync(dataDir, { recursive: true });
  renameSync(output, dataDir);
  member.kind = etcd;
  await cluster.start(member);
}

/** Beside this process, whose clients go on. @throws with what it printed, if it fails */
async function run(command: readonly string[]): Promise<void> {
  const child = spawn(process.execPath, command, { stdio: ["ignore", "pipe", "pipe"] });
  const printed: Buffer[] = [];
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (part: Buffer) => printed.push(part));
  const code = await new Promise((resolve, reject) => {
    child.on("close", resolve);
    child.on("error", reject);
  });
  if (code !== 0) throw new Error(`${command.join(" ")}: ${Buffer.concat(printed)}`);
}
