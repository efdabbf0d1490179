/**
 * holdfast in the place of a member of etcd, and etcd in its place again, by the commands that the
 * guide tells.
 */
import { renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "./built.ts";
import { ROOT_USER } from "./etcd-contents.ts";
import type { Member, ProcessCluster } from "./process-cluster.ts";
import { Program } from "./program.ts";
import { setToken } from "./requests.ts";
import type { ServerKind } from "./server-process.ts";
import { sleep } from "./waiting.ts";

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
  await new Program([process.execPath, TOOL, "migrate", "--to", `etcd-${version}`, "--data-dir", dataDir]).succeeds();
  rmSync(dataDir, { recursive: true });
  renameSync(output, dataDir);
  member.kind = etcd;
  await cluster.start(member);
}

export async function enableUsers(cluster: ProcessCluster): Promise<void> {
  const { first } = cluster;
  const { username: name, password } = ROOT_USER;
  await cluster.call(first, "/v3/auth/role/add", { name: "root" });
  await cluster.call(first, "/v3/auth/user/add", { name, password });
  await cluster.call(first, "/v3/auth/user/grant", { user: name, role: "root" });
  await cluster.call(first, "/v3/auth/enable", {});
  await logIn(cluster);
}

/** Later calls to the cluster carry root's new token. */
export async function logIn(cluster: ProcessCluster): Promise<void> {
  const { username: name, password } = ROOT_USER;
  const { token } = JSON.parse(await cluster.call(cluster.first, "/v3/auth/authenticate", { name, password })) as { token: string };
  for (const url of cluster.urls) setToken(url, token);
}

/** A restarted member has lost its simple tokens, and the wait for it needs one. */
export async function withLogins(cluster: ProcessCluster, restart: Promise<void>): Promise<void> {
  const serves = restart.then(() => true);
  while (!(await Promise.race([serves, sleep(300)]))) await logIn(cluster).catch(() => undefined);
}
