/** etcd's Go client lists three members, of which one cannot serve. None of its calls may fail. */
import { readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { expect, it, onTestFinished } from "vitest";
import { systemClock } from "../../../src/base/system/clock.ts";
import type { EtcdConfig } from "../../../src/config/config.ts";
import type { JoinConfig } from "../../../src/index.ts";
import { MemoryNetwork } from "../../../src/net/peer/index.ts";
import { Deployment } from "../../modules/embed/deployment.ts";
import { backupIn } from "../../modules/recovery/support.ts";
import { put, startCluster } from "../../support/cluster.ts";
import { FailingDisk } from "../../support/failing-disk.ts";
import { freePorts } from "../../support/free-ports.ts";
import { eventually } from "../../support/waiting.ts";
import { damageSegment } from "../../support/wal-damage.ts";
import { goProgram, runGo } from "./go-program.ts";

const NAMES = ["a", "b", "c"];

it("etcd's Go client writes, watches, locks and keeps leases alive beside a member that cannot serve", { timeout: 600_000 }, async ({
  skip,
}) => {
  const found = goProgram({ download: false });
  if ("missing" in found) return skip(`the Go client is not tried: ${found.missing}`);
  const port = await freePorts(NAMES.length);
  const urlOf = (name: string): string => `http://127.0.0.1:${port + NAMES.indexOf(name)}`;
  const disks = new Map(NAMES.map((name) => [name, new FailingDisk()]));
  const own = (name: string): EtcdConfig => ({ listenClientUrls: urlOf(name), disk: disks.get(name) });
  // An election would fail the calls in flight, as in etcd.
  const cluster = await startCluster(NAMES, { heartbeatInterval: 100, electionTimeout: 2000 }, own);
  onTestFinished(() => cluster.close());
  const leader = await cluster.leader();
  const sick = NAMES.find((name) => name !== leader.name) as string;
  const disk = disks.get(sick) as FailingDisk;
  const go = runGo(found.program, ["rounds", "-endpoints", NAMES.map(urlOf).join()]);
  onTestFinished(() => go.kill());
  await go.line("RUNNING");
  const round = (state: string): Promise<void> => {
    go.send(state);
    return go.line(`PASS ${state}`);
  };

  disk.full = true;
  await put(leader, "fills", "the disk");
  await eventually("the member waits for space", () => cluster.member(sick).status === "waiting");
  await round("full disk");
  disk.full = false;
  await eventually("the member serves again", () => cluster.member(sick).status === "ready");
  await round("recovered");

  await cluster.stop(sick);
  await round("stopped");

  // Without its peers, a started member stays in each state.
  const alone: EtcdConfig = { transport: () => new MemoryNetwork({ clock: systemClock() }).transport() };
  await cluster.start(sick, alone);
  await round("starting");
  await cluster.stop(sick);

  const wal = join(cluster.directory(sick), "member/wal");
  damageSegment(join(wal, readdirSync(wal).find((name) => name.endsWith(".wal")) as string));
  expect((await cluster.start(sick, alone)).server.outage).toBeDefined();
  await round("healing");
  await cluster.stop(sick);

  // A replica takes over the port. It cannot reach the other members, so it stays in each state too.
  const deployment = await Deployment.create();
  const roundWhile = async (state: string, reason: string, peers: readonly number[], config: JoinConfig): Promise<void> => {
    await using _ = await deployment.waiting(0, peers, reason, { ...config, listenClientUrls: urlOf(sick) });
    await round(state);
  };
  await roundWhile("waiting to join", deployment.address(7), [0, 7], {});
  // A file in place of the bucket keeps the restore from ending.
  const bucket = `${deployment.root}/file`;
  writeFileSync(bucket, "");
  await roundWhile("restoring", bucket, [0], { ...backupIn(deployment), backupUrl: pathToFileURL(bucket).href });

  // Replica 1 restores the backup of replica 0, and stops.
  const backedUp: JoinConfig = { ...backupIn(deployment), ephemeral: true, backupFlushTimeout: "1m", service: "app" };
  for (const at of [0, 1]) {
    const replica = await deployment.start(at, [at], backedUp);
    await replica.client.put("k", "v");
    await replica.close();
  }
  await roundWhile("superseded", "a recovery replaced", [0], backedUp);

  go.endInput();
  expect((await go.ended).code).toBe(0);
});
