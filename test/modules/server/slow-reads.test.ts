/** Slow and hung reads of the store, with real members in this process (ADR 7, rules 4 and 5). */
import { randomBytes } from "node:crypto";
import { expect, onTestFinished, test, vi } from "vitest";
import * as api from "../../../src/api/index.ts";
import { systemDisk } from "../../../src/base/system/disk.ts";
import type { EtcdServer } from "../../../src/embed/start-etcd.ts";
import { put, startCluster, text } from "../../support/cluster.ts";
import { eventually } from "../../support/waiting.ts";

const CONFIG = { valueCacheBytes: 1, rangeCacheBytes: 1, heartbeatInterval: 100, electionTimeout: 1000 };
/** Too large for a read on the event loop. */
const VALUE = randomBytes(200_000).toString("base64");

/** Each member has the key `old` only in its files. */
async function start() {
  const cluster = await startCluster(["a", "b", "c"], CONFIG);
  onTestFinished(() => cluster.close());
  const leader = await cluster.leader();
  const members = [...cluster.members.values()];
  await put(leader, "old", VALUE);
  for (const member of members) {
    await put(member, "newer", VALUE);
    await member.server.state.writer.flushed();
  }
  return { cluster, leader, members, follower: members.find((member) => member !== leader) as EtcdServer };
}

/** The member's reads of rows wait until the result is called. */
function holdRows({ server }: EtcdServer): () => void {
  const { backend } = server.state;
  let release = (): void => undefined;
  const released = new Promise<void>((resolve) => (release = resolve));
  const readRows = backend.readRows?.bind(backend);
  const { getMany } = backend;
  backend.getMany = (keys) => released.then(() => getMany(keys));
  backend.readRows = (wanted) => released.then(() => readRows?.(wanted));
  onTestFinished(release);
  return release;
}

function overwrite({ services }: EtcdServer): Promise<api.PutResponse> {
  return services.kv.put(api.PutRequest.create({ key: text("old"), value: text("new"), prevKv: true }), {});
}

test("a leader that waits for the rows of a response stays, if the others read them no faster", async () => {
  const { leader, members } = await start();
  const releases = members.map(holdRows);
  const ticks = vi.spyOn(leader.server.state.backend, "tickReads");
  const response = overwrite(leader);
  await eventually("two election timeouts have passed", () => ticks.mock.calls.length > 20);
  expect([leader.metrics.slowDisk.value, leader.metrics.slowDiskTransfers.value]).toEqual([0, 0]);
  for (const release of releases) release();
  expect((await response).prevKv?.value).toHaveLength(VALUE.length);
});

test("a leader that alone reads those rows slowly hands over", async () => {
  const { leader } = await start();
  const release = holdRows(leader);
  const response = overwrite(leader).catch(() => undefined);
  await eventually("it hands over", () => leader.metrics.slowDiskTransfers.value > 0 && !leader.isLeader);
  release();
  await response;
});

test("a leader whose read hangs hands over, although the comparison with the others has failed", { timeout: 60_000 }, async () => {
  const { leader, members } = await start();
  for (const { server } of members)
    if (server !== leader.server) server.state.backend.readRows = () => Promise.reject(api.rpcError("too-many-requests"));
  const release = holdRows(leader);
  let hungTicks = 0;
  leader.server.state.backend.tickReads = () => ++hungTicks;
  const response = overwrite(leader).catch(() => undefined);
  await eventually("it hands over", () => leader.metrics.slowDiskTransfers.value > 0 && !leader.isLeader);
  release();
  await response;
});

test("a hung read makes a member not ready, and ends only the watch streams that wait for the store", async () => {
  const { cluster, leader, follower } = await start();
  const streamOf = async (request: Partial<api.WatchCreateRequest>) => {
    const session = follower.services.watch.watch({});
    session.send(api.WatchRequest.create({ createRequest: api.WatchCreateRequest.create({ key: text("old"), ...request }) }));
    await session.next();
    return session;
  };
  const [withPrevious, without] = [await streamOf({ prevKv: true }), await streamOf({})];
  // All files share a prototype, but only the follower reads.
  const file = await systemDisk().open(`${cluster.directory(follower.name)}/any`, { create: true });
  await file.close();
  const files = Object.getPrototypeOf(file) as typeof file;
  let release = (): void => undefined;
  const released = new Promise<void>((resolve) => (release = resolve));
  const { read } = files;
  const spy = vi.spyOn(files, "read").mockImplementation(function (this: typeof file, ...args) {
    return released.then(() => read.apply(this, args));
  });
  onTestFinished(() => {
    release();
    spy.mockRestore();
  });

  await put(leader, "old", "new");
  const problem = "slow disk: a read of the store has not completed";
  await expect(withPrevious.next()).rejects.toMatchObject({ grpcCode: 14, message: expect.stringContaining(problem) });
  await expect(follower.services.health.probeRead({ serializable: false })).rejects.toThrow(problem);
  expect(follower.metrics.slowDisk.value).toBe(1);
  expect((await without.next())?.[0]?.events).toHaveLength(1);
  await put(leader, "old", "newest");
  expect((await without.next())?.[0]?.events).toHaveLength(1);
  release();
  await eventually("it is ready again", () => follower.metrics.slowDisk.value === 0);
});
