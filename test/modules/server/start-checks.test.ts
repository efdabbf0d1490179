/** Mistakes that are detected at the start, with members that have no client URLs. */

import { cpSync, existsSync, mkdirSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { afterEach, expect, test } from "vitest";
import * as api from "../../../src/api/index.ts";
import type { EtcdConfig } from "../../../src/config/config.ts";
import { hasMoved } from "../../../src/server/config/advertised-urls.ts";
import { get, put, startCluster, type TestCluster } from "../../support/cluster.ts";
import { freePorts } from "../../support/free-ports.ts";
import { eventually } from "../../support/waiting.ts";
import { recordingLogger } from "../peer/support.ts";

let cluster: TestCluster;
afterEach(() => cluster.close());

const NO_CLIENT_URLS: EtcdConfig = { advertiseClientUrls: [] };
const THREE: EtcdConfig = { initialCluster: ["a", "b", "c"].map((name) => `${name}=http://${name}.test:2380`).join() };

test("a member that returns with an empty data directory is rejected", async () => {
  cluster = await startCluster(["a", "b", "c"], NO_CLIENT_URLS);
  expect(cluster.member("a").server.state.membership.list()[0]?.clientUrls).toEqual([]);
  await get(cluster.member("a"), "key");
  await cluster.stop("b");
  for (const initialClusterState of ["new", "existing"] as const) {
    rmSync(cluster.directory("b"), { recursive: true });
    await expect(cluster.start("b", { initialClusterState })).rejects.toThrow(/has already been bootstrapped: .*member remove/);
  }
});

test("editing initialCluster from one member to three is rejected by the new members", async () => {
  cluster = await startCluster(["a"], NO_CLIENT_URLS);
  await put(cluster.member("a"), "key", "1");
  await expect(cluster.start("b", THREE)).rejects.toThrow(/^cluster ID mismatch: .*"member add"/);
  await cluster.stop("a");
  const again = await cluster.start("a", THREE);
  await again.ready;
  expect(await get(again, "key")).toBe("1");
});

test("a second cluster stops when the first one returns, unless it holds data", async () => {
  const port = await freePorts(3);
  const urlOf = (name: string): string => `http://127.0.0.1:${port + "abc".indexOf(name)}`;
  const initialCluster = [..."abc"].map((name) => `${name}=${urlOf(name)}`).join();
  cluster = await startCluster(["a"], { transport: undefined, initialCluster: `a=${urlOf("a")}` }, (name) => ({
    listenPeerUrls: [urlOf(name)],
    initialAdvertisePeerUrls: urlOf(name),
  }));
  const logger = recordingLogger();
  for (const hasData of [false, true]) {
    await Promise.all([..."abc"].map((name) => cluster.stop(name)));
    const founders = await Promise.all([..."bc"].map((name) => cluster.start(name, { initialCluster, logger })));
    for (const founder of founders) await founder.ready;
    if (hasData) for (const founder of founders) await eventually("a write", () => put(founder, "key", "1"));
    logger.lines.length = 0;
    await (await cluster.start("a", { initialCluster })).ready;
    if (hasData) {
      const reports = (): unknown[] => logger.lines.filter(({ message }) => message.includes("founded a second cluster"));
      await eventually("the mismatch is logged", () => logger.lines.some(({ fields }) => fields.error === "cluster ID mismatch"));
      await eventually("both founders report it", () => reports().length >= 2);
      expect(await eventually("a read", () => get(cluster.member("b"), "key"))).toBe("1");
      await eventually("a write", () => put(cluster.member("b"), "key", "2"));
      expect(reports()).toMatchObject(founders.map(() => ({ level: "error", fields: { advice: expect.stringContaining("member add") } })));
    } else for (const founder of founders) expect((await founder.failed).message).toContain("founded a second, empty one");
  }
});

test("a member with emptied snap and wal heals under its id while the cluster lists it", async () => {
  cluster = await startCluster(["a", "b", "c"], NO_CLIENT_URLS);
  const { id } = cluster.member("b");
  await cluster.stop("b");
  for (const name of ["snap", "wal"]) rmSync(join(cluster.directory("b"), "member", name), { recursive: true });
  await (await cluster.start("b", { initialClusterState: "existing" })).ready;
  expect(cluster.member("b").id).toBe(id);
});

test("a member with emptied snap and wal joins a cluster with another ID that has added it", async () => {
  cluster = await startCluster(["a", "b"]);
  await Promise.all(["a", "b"].map((name) => cluster.stop(name)));
  rmSync(cluster.directory("a"), { recursive: true });
  for (const name of ["snap", "wal"]) rmSync(join(cluster.directory("b"), "member", name), { recursive: true });
  const spared = join(cluster.directory("b"), "member/spared");
  mkdirSync(spared);
  const other = await cluster.start("a", { initialCluster: "a=http://a.test:2380" });
  await other.ready;
  const { member } = await other.services.cluster.memberAdd(api.MemberAddRequest.create({ peerUrls: ["http://b.test:2380"] }), {});
  await (await cluster.start("b", { initialClusterState: "existing" })).ready;
  expect(cluster.member("b").id).toBe(member?.id.toString(16));
  expect(existsSync(spared)).toBe(false);
});

test("a wiped member that has gained client URLs starts only in quarantine", async () => {
  cluster = await startCluster(["a", "b", "c"], NO_CLIENT_URLS);
  await get(cluster.member("a"), "key");
  await Promise.all(["b", "c"].map((name) => cluster.stop(name)));
  rmSync(cluster.directory("b"), { recursive: true });
  const wiped = await cluster.start("b", { initialClusterState: "existing", advertiseClientUrls: "http://b.test:2379" });
  expect(wiped.server.outage).toContain("is copying the data from the leader");
  await expect(get(wiped, "key")).rejects.toMatchObject({ reason: "healing" });
});

test("a restarted member in memory heals if the others are a quorum, and is rejected otherwise", async () => {
  cluster = await startCluster(["a", "b", "c"], { ...NO_CLIENT_URLS, inMemory: true, dataDir: undefined });
  await put(cluster.member("b"), "key", "1");
  await cluster.stop("b");
  const healed = await cluster.start("b");
  await healed.ready;
  expect(await get(healed, "key", { serializable: true })).toBe("1");
  await cluster.close();

  cluster = await startCluster(["a", "b"], { ...NO_CLIENT_URLS, inMemory: true, dataDir: undefined });
  await get(cluster.member("a"), "key");
  await cluster.stop("b");
  await expect(cluster.start("b")).rejects.toThrow(/has already been bootstrapped: .*--force-new-cluster/);
});

test("a single node with an outdated WAL starts on a copy, but not in the original directory", async () => {
  cluster = await startCluster(["a"], NO_CLIENT_URLS);
  const [wal, copy] = [join(cluster.directory("a"), "member/wal"), join(cluster.directory("a"), "copy")];
  cpSync(wal, copy, { recursive: true });
  await put(cluster.member("a"), "key", "later");
  await cluster.stop("a");
  cpSync(copy, wal, { recursive: true });
  await expect(cluster.start("a")).rejects.toThrow(/has lost entries.*salvage/s);
  rmSync(wal, { recursive: true });
  renameSync(copy, wal);
  await (await cluster.start("a")).ready;
  expect(await get(cluster.member("a"), "key")).toBe("later");
});

test("a member with an outdated WAL keeps its store after a crash that follows the heal marker", async () => {
  cluster = await startCluster(["a", "b", "c"], NO_CLIENT_URLS);
  const [wal, copy] = [join(cluster.directory("a"), "member/wal"), join(cluster.directory("a"), "copy")];
  cpSync(wal, copy, { recursive: true });
  await eventually("a write", () => put(cluster.member("a"), "key", "later"));
  await Promise.all(cluster.names.map((name) => cluster.stop(name)));
  // The second start finds the heal marker of the first, but not its WAL marker.
  for (let start = 0; start < 2; start++) {
    rmSync(wal, { recursive: true });
    cpSync(copy, wal, { recursive: true });
    expect((await cluster.start("a")).server.outage).toContain("being healed");
    await cluster.stop("a");
  }
  await (await cluster.start("a", { forceNewCluster: true })).ready;
  expect(await get(cluster.member("a"), "key")).toBe("later");
});

test("only a member that advertises other URLs than its recorded ones offers to dial back", async () => {
  cluster = await startCluster(["a"], NO_CLIENT_URLS);
  const { config } = cluster.member("a").server;
  const recorded = [config.initialAdvertisePeerUrls, ["http://old.test:2380"], undefined];
  expect(recorded.map((urls) => hasMoved(config, urls))).toEqual([false, true, false]);
});
