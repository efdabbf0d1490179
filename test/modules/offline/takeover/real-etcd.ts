/** Small clusters of real etcd. See test/support/etcd-versions.ts for where etcd comes from. */
import { expect, onTestFinished } from "vitest";
import { AgedCluster, type Member, PORTS } from "../../../suites/histories/cluster.ts";
import { Programs, type Version } from "../../../suites/histories/programs.ts";
import * as steps from "../../../suites/histories/steps.ts";
import { SERVER } from "../../../support/built.ts";
import { ETCD_BINARIES } from "../../../support/etcd-versions.ts";
import { freePorts } from "../../../support/free-ports.ts";
import { holdfastKind } from "../../../support/server-process.ts";
import { scratch } from "./support.ts";

export const TEST_MS = 300_000;
export const HOLDFAST = holdfastKind(SERVER);
export const programs = new Programs(ETCD_BINARIES ?? "");

/** A single-node cluster with one key. */
export async function found(version: Version, hasWalDirs = false): Promise<{ cluster: AgedCluster; founder: Member }> {
  const cluster = new AgedCluster({
    programs,
    directory: scratch(),
    portBase: await freePorts(PORTS),
    version,
    snapshotCount: 100_000,
    hasWalDirs,
  });
  onTestFinished(() => cluster.close());
  cluster.found([0]);
  await cluster.startAll();
  await steps.untilVersion(cluster);
  await cluster.retry("write", (client) => client.put("kept", "yes"));
  return { cluster, founder: cluster.members[0] as Member };
}

/** Starts holdfast on the stopped member, and returns why it exits. */
export async function rejectionAt(cluster: AgedCluster, member: Member): Promise<string> {
  member.kind = HOLDFAST;
  cluster.start(member);
  const { process } = member;
  expect(await process?.ended).toMatchObject({ code: 1 });
  Object.assign(member, { process: undefined, kind: undefined });
  return (JSON.parse(process?.output().trim().split("\n").at(-1) ?? "") as { error: string }).error;
}

/** Starts holdfast on the stopped member, and returns the id of its cluster. */
export async function expectServing(cluster: AgedCluster, member: Member): Promise<bigint | undefined> {
  member.kind = HOLDFAST;
  await cluster.startAll();
  expect(await cluster.retry("read", (client) => client.get("kept"), member)).toMatchObject({ value: "yes" });
  return clusterIdOf(cluster, member);
}

export async function clusterIdOf(cluster: AgedCluster, member: Member): Promise<bigint | undefined> {
  return (await cluster.retry("status", (client) => client.maintenance.status(), member)).header?.clusterId;
}
