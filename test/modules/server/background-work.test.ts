/** Periodic compaction, mass lease expiry, and the log lines that operators look for. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import * as api from "../../../src/api/index.ts";
import type { LeaseId } from "../../../src/base/ids.ts";
import { type LogFields, type Logger, silentLogger } from "../../../src/base/logger.ts";
import { ExpiryQueue } from "../../../src/server/background/expiry-queue.ts";
import { VirtualClock } from "../../../src/testing/virtual-clock.ts";
import { startCluster } from "../../support/cluster.ts";
import { ManualClock } from "../../support/manual-clock.ts";
import { eventually } from "../../support/waiting.ts";

const MINUTE_MS = 60_000;

test("periodic compaction keeps its period in a member that restarts more often", async () => {
  const clock = new VirtualClock();
  const cluster = await startCluster(["a"], { clock, autoCompactionRetention: 60 * MINUTE_MS, unsafeNoFsync: true });
  onTestFinished(() => cluster.close());
  const revisions: number[] = [];
  // Each run is too short for any timer, and starts 25 minutes after the one before.
  for (let run = 0; run < 4; run++) {
    expect(cluster.member("a").server.store.compactRevision).toBe(-1);
    revisions.push((await cluster.member("a").client.put("key", `${run}`)).revision);
    await cluster.stop("a");
    const wallMs = clock.wallMs.bind(clock);
    clock.wallMs = () => wallMs() + 25 * MINUTE_MS;
    await (await cluster.start("a")).ready;
    await eventually("the ages are saved", () => savedAges(cluster.directory("a")).includes(`[${revisions.at(-1)},`));
  }
  const { store } = cluster.member("a").server;
  expect(await eventually(() => store.compactRevision > 0 && store.compactRevision)).toBe(revisions[0]);
});

function savedAges(dataDir: string): string {
  return readFileSync(join(dataDir, "member/revision-ages"), "latin1");
}

test("leases that expire later are interleaved with a backlog, and none is queued twice", () => {
  const queue = new ExpiryQueue();
  for (const batch of [
    [1, 2, 3, 4, 5],
    [4, 9],
  ]) {
    queue.add(batch.map((id) => BigInt(id) as LeaseId));
    queue.endBatch();
  }
  expect(Array.from({ length: 7 }, () => queue.take())).toEqual([1n, 9n, 2n, 3n, 4n, 5n, undefined]);
});

test("one scan revokes thousands of expired leases", async () => {
  const clock = new ManualClock();
  const cluster = await startCluster(["a"], { clock, inMemory: true });
  onTestFinished(() => cluster.close());
  const { services, server } = cluster.member("a");
  await Promise.all(Array.from({ length: 3000 }, () => services.lease.leaseGrant(api.LeaseGrantRequest.create({ ttl: 2 }), {})));
  await clock.advanceAsync(2500);
  await eventually("all leases are gone", () => server.state.lessor.size === 0);
});

test("maintenance, auth changes and failed logins are logged, without passwords", async () => {
  const lines: string[] = [];
  const note = (fields: LogFields, message: string): void => void lines.push(`${message} ${Object.values(fields).join(" ")}`);
  const logger: Logger = { ...silentLogger, info: note, warn: note, child: () => logger };
  const cluster = await startCluster(["a"], { logger, inMemory: true, bcryptCost: 4 });
  onTestFinished(() => cluster.close());
  const { client, services } = cluster.member("a");
  const { auth, maintenance } = services;
  await client.compact((await client.put("key", "value")).revision, { physical: true });
  await client.maintenance.defragment();
  for await (const _ of maintenance.snapshot(api.SnapshotRequest.create(), {}));
  await auth.userAdd(api.AuthUserAddRequest.create({ name: "root", password: "secret" }), {});
  await auth.roleAdd(api.AuthRoleAddRequest.create({ name: "readers" }), {});
  await auth.userGrantRole(api.AuthUserGrantRoleRequest.create({ user: "root", role: "root" }), {});
  await auth.authEnable(api.AuthEnableRequest.create(), {});
  await expect(auth.authenticate(api.AuthenticateRequest.create({ name: "root", password: "secret!" }), {})).rejects.toThrow();
  await expect(auth.roleAdd(api.AuthRoleAddRequest.create({ name: "intruders" }), {})).rejects.toThrow();
  for (const start of [
    "finished scheduled compaction 2",
    "finished defragment",
    "successfully sent database snapshot to client",
    "added a user root",
    "created a role readers",
    "granted a role to a user root root",
    "enabled authentication",
    "invalid authentication was requested root invalid password",
  ])
    expect(lines.filter((line) => line.startsWith(start))).toHaveLength(1);
  expect(lines.join()).not.toMatch(/secret|\$2a|intruders/);
});
