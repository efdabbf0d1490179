/** Disasters for replicas that run in this process. */
import { mkdirSync, renameSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { pathToFileURL } from "node:url";
import { FileBucket } from "../../../src/add-ons/continuous-backup/bucket/file-bucket.ts";
import type { ClusterRecord } from "../../../src/add-ons/recovery/protocol/record.ts";
import type { JoinConfig, Replica } from "../../../src/index.ts";
import { diagnose } from "../../../src/observability/doctor/diagnose.ts";
import { eventually } from "../../support/waiting.ts";
import { type Outcome, utl } from "../continuous-backup/support.ts";
import type { Deployment } from "../embed/deployment.ts";

export function backupIn({ root }: Deployment): JoinConfig {
  return { backupUrl: pathToFileURL(`${root}/bucket`).href, backupFlushTimeout: 0 };
}

export const SECRET = "0123456789abcdef".repeat(4);

/** Empty replicas with these settings restore the backup after a clean stop. */
export function ephemeralIn(deployment: Deployment): JoinConfig {
  return { ...backupIn(deployment), backupFlushTimeout: "1m", ephemeral: true, secret: SECRET };
}

/** Makes the bucket a link, which changes atomically between a directory and a file. */
export function setBucket({ root }: Pick<Deployment, "root">, state: "up" | "down"): void {
  mkdirSync(`${root}/up`, { recursive: true });
  writeFileSync(`${root}/down`, "");
  symlinkSync(`${root}/${state}`, `${root}/link`);
  renameSync(`${root}/link`, `${root}/bucket`);
}

export async function recordIn(directory: string): Promise<Partial<ClusterRecord>> {
  const record = await new FileBucket(directory, "tool").read("cluster-record", AbortSignal.timeout(60_000));
  return JSON.parse(record?.text ?? "{}");
}

/** Stops the replicas together, without a handover or a last upload. */
export async function crash(...replicas: readonly Replica[]): Promise<void> {
  for (const { server } of replicas) server.fail(new Error("the machine is lost"));
  await Promise.all(replicas.map((replica) => replica.failed.then(() => replica.close())));
}

export function wipe(deployment: Deployment, at: number): void {
  rmSync(deployment.dataDir(at), { recursive: true });
}

export function recover(dataDir: string, ...flags: readonly string[]): Promise<Outcome> {
  return utl("recover", "--data-dir", dataDir, ...flags);
}

export async function untilWaiting(replica: Replica, text: string): Promise<void> {
  await eventually(
    () => replica.waitingFor?.includes(text),
    () => `"${text}" is in "${replica.waitingFor}"`,
  );
}

export async function untilRecovered(oldCluster: string, ...replicas: readonly Replica[]): Promise<void> {
  await eventually(
    () => replicas.every(({ status, clusterId }) => status === "ready" && clusterId !== oldCluster),
    () => `all serve in a new cluster: ${replicas.map(({ waitingFor }) => waitingFor)}`,
  );
}

export const FAILOVER: JoinConfig = { failover: true, failoverLease: "5s", electionTimeout: 500, heartbeatInterval: 50 };

export async function findingsOf({ server }: Replica): Promise<string> {
  return JSON.stringify(diagnose(await server.serviceCore.report({})).findings);
}

export function untilFailoverIs(state: string, { server }: Replica): Promise<unknown> {
  return eventually(`failover is ${state}`, async () => (await server.serviceCore.vitals()).recovery?.failover === state);
}
