/**
 * `npm run suite -- backup`: three processes back up under load while they are killed, paused and
 * partitioned. Then all are destroyed. Random points of the backup must have the contents and the
 * HashKV that a member reported at that revision.
 */

import assert from "node:assert/strict";
import { randomBytes, randomInt } from "node:crypto";
import { parseArgs } from "node:util";
import * as api from "../../../src/api/index.ts";
import { grpc } from "../../../src/client/grpc/index.ts";
import { createClient, type EtcdClient, op } from "../../../src/client/index.ts";
import { S3_ENVIRONMENT } from "../../modules/continuous-backup/s3-stub.ts";
import { startSeaweedfs } from "../../modules/continuous-backup/seaweedfs.ts";
import { backup, digestOf, type KeyState, rangesOf, Site, toRevision } from "../../modules/continuous-backup/support.ts";
import { freePorts } from "../../support/free-ports.ts";
import { holdfastutl } from "../../support/operator.ts";
import { type Member, ProcessCluster } from "../../support/process-cluster.ts";
import { holdfastKind } from "../../support/server-process.ts";
import { sleep } from "../../support/waiting.ts";

const { values } = parseArgs({
  options: {
    server: { type: "string", default: "" },
    seconds: { type: "string", default: "60" },
    points: { type: "string", default: "200" },
    seaweedfs: { type: "string" },
  },
});
const endMs = performance.now() + 1000 * Number(values.seconds);
const DEADLINE_MS = 1_200_000;
const samples: KeyState[] = [];
/** A slow machine needs longer for enough samples. */
const isOver = (): boolean =>
  performance.now() > endMs + (new Set(samples.map(({ revision }) => revision)).size < 1.2 * Number(values.points) ? DEADLINE_MS : 0);
const pick = <T>(list: readonly T[]): T => list[randomInt(list.length)] as T;

/** Requests fail during faults, and their outcome does not matter. */
async function repeat(pauseMs: number, work: () => Promise<unknown>): Promise<void> {
  for (; !isOver(); await sleep(pauseMs)) await Promise.allSettled([work()]);
}

async function write(client: EtcdClient): Promise<unknown> {
  const key = (): string => `key/${randomInt(300)}`;
  const value = randomBytes(randomInt(300)).toString("hex");
  const choice = randomInt(200);
  if (choice === 0) return client.compact((await client.revision()) - pick([0, 0, 50]));
  if (choice < 4) return client.delete(key(), { prefix: true });
  if (choice < 14) return client.put(key(), value, { lease: (await client.leases.grant({ ttlSeconds: pick([2, 600]) })).id });
  if (choice < 40)
    return client
      .txn()
      .do(op.put(`${key()}/a`, value), op.delete(key()), op.put(`${key()}/b`, value))
      .commit();
  return client.put(key(), value);
}

async function sample(cluster: ProcessCluster, member: Member): Promise<KeyState> {
  const {
    hash,
    hashRevision: revision,
    compactRevision,
  } = api.parseJson(api.HashKVResponse, await cluster.call(member, "/v3/maintenance/hashkv", {}, 3000));
  const range = await cluster.call(member, "/v3/kv/range", { key: "AA==", range_end: "AA==", revision, serializable: true }, 3000);
  return { revision, compactRevision, hash, contents: digestOf(api.parseJson(api.RangeResponse, range).kvs) };
}

async function injectFaults(cluster: ProcessCluster): Promise<number> {
  const restart = async (members: readonly Member[]): Promise<void> => {
    await Promise.all(members.map((member) => cluster.kill(member)));
    await Promise.all(members.map((member) => cluster.start(member)));
  };
  const faults: readonly ((leader: Member) => Promise<void>)[] = [
    (leader) => restart([leader]),
    () => restart(cluster.list),
    async (leader) => {
      cluster.pause(leader);
      await sleep(2500);
      cluster.resume(leader);
    },
    async (leader) => {
      cluster.partition(
        [leader],
        cluster.list.filter((member) => member !== leader),
        { kind: "cut" },
      );
      await sleep(2500);
      cluster.healLinks();
    },
    () => restart([pick(cluster.list)]),
  ];
  for (let count = 0; ; count++) {
    const before = samples.length;
    await sleep(2000 + randomInt(2000));
    while (samples.length < before + 60 && !isOver()) await sleep(100);
    if (isOver()) return count;
    await faults[count % faults.length]?.(await cluster.leader());
  }
}

async function runAndDestroy(url: string): Promise<void> {
  const flags = ["--backup-url", url, "--backup-snapshot-interval", "10s", "--snapshot-count", "500", "--snapshot-catchup-entries", "100"];
  await using cluster = new ProcessCluster({
    kind: holdfastKind(values.server),
    size: 3,
    proxies: true,
    portBase: await freePorts(9),
    flags,
  });
  await cluster.startAll();
  await using client = createClient({ endpoints: cluster.urls, transport: grpc(), timeoutMs: 2000 });
  const [faults] = await Promise.all([
    injectFaults(cluster),
    ...cluster.list.map((member) => repeat(50, async () => samples.push(await sample(cluster, member)))),
    ...Array.from({ length: 8 }, () => repeat(10, () => write(client))),
  ]);
  console.log(`${faults} faults; the members are destroyed at revision ${samples.at(-1)?.revision}`);
}

Object.assign(process.env, S3_ENVIRONMENT);
await using site = new Site();
await using s3 = values.seaweedfs === undefined ? undefined : await startSeaweedfs(values.seaweedfs, site.path("s3"));
const url = s3?.url("cluster") ?? site.url;
await holdfastutl(["init", url]);
await runAndDestroy(url);
const verified = await backup("verify", url);
console.log(verified.stdout + verified.stderr);
assert.equal(verified.status, 0);
const [range, ...others] = await rangesOf(url);
assert(range !== undefined && others.length === 0, "the backup has a gap or a second timeline");

// A restore has the last compaction of its revision, so the samples before one are left out.
const points = [
  ...new Map(samples.toSorted((a, b) => a.compactRevision - b.compactRevision).map((state) => [state.revision, state])).values(),
];
const left = points.filter(({ revision }) => revision >= range.fromRevision && revision <= range.toRevision);
let [equal, otherCompaction] = [0, 0];
while (equal < Number(values.points)) {
  assert(left.length > 0, "there are too few samples: raise --seconds");
  const [live] = left.splice(randomInt(left.length), 1) as [KeyState];
  const restored = await site.restored(toRevision(live), url);
  assert.deepEqual([restored.revision, restored.contents], [live.revision, live.contents]);
  if (restored.compactRevision !== live.compactRevision) otherCompaction += 1;
  else {
    assert.equal(restored.hash, live.hash, `the HashKV of revision ${live.revision}`);
    equal += 1;
  }
}
console.log(`${equal} points have the cluster's contents and HashKV; ${otherCompaction} more have its contents and another compaction`);
// Every failure above throws.
console.log("1 passed, 0 failed");
