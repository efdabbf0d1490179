/** A reused buffer never changes a value (src/base/bytes/buffer-pool.ts). Each test also runs its mutants. */
import { createHash } from "node:crypto";
import { expect, onTestFinished, test } from "vitest";
import * as api from "../../../src/api/index.ts";
import { seededRandom } from "../../../src/base/random.ts";
import type { EtcdConfig } from "../../../src/config/config.ts";
import { type EtcdServer, startEtcd } from "../../../src/embed/start-etcd.ts";
import { Connection } from "../../bench/grpc-client.ts";
import { hashOf, loopbackUrls, TestCluster, text } from "../../support/cluster.ts";
import { importFaulty } from "../../support/faulty-code.ts";
import { noise, prose } from "../../support/segment-machine.ts";
import { eventually } from "../../support/waiting.ts";
import { H2Client } from "../transports/grpc/h2-client.ts";

type Start = typeof startEtcd;

/** From a part of one HTTP/2 frame to many frames, and on both sides of each pool's limits. */
const SIZES = [1, 200, 1000, 8000, 8200, 16_500, 70_000, 300_000];
const SHA_256_BYTES = 32;
const random = seededRandom(1);
const VALUES = Array.from({ length: 8 * SIZES.length }, (_, n) => (n % 3 === 0 ? noise : prose)(random, SIZES[n % SIZES.length] as number));

const sha256 = (bytes: Uint8Array): string => createHash("sha256").update(bytes).digest("hex");
const keyOf = (n: number): Uint8Array => text(`k/${String(n).padStart(3, "0")}`);
const putOf = (n: number): Uint8Array => api.PutRequest.encode(api.PutRequest.create({ key: keyOf(n), value: VALUES[n] as Uint8Array }));

async function mutant(name: string): Promise<Start> {
  return (await importFaulty<{ startEtcd: Start }>([name], "src/embed/start-etcd.ts")).startEtcd;
}

/** The members use real sockets, among themselves too. */
async function clusterOf(names: readonly string[], start: Start, config: EtcdConfig = {}) {
  const [peerUrl, clientUrl] = [await loopbackUrls(names.length), await loopbackUrls(names.length)];
  const cluster = new TestCluster(names, {
    peerUrl,
    starter: () => start,
    config: (name) => ({ listenClientUrls: clientUrl(name), heartbeatInterval: 50, electionTimeout: 3000, ...config }),
  });
  onTestFinished(() => cluster.close());
  await cluster.startAll();
  await cluster.leader();
  const leader = names.find((name) => cluster.member(name).isLeader) as string;
  return { cluster, clientUrl, leader, followers: names.filter((name) => name !== leader) };
}

/** Concurrently, so that the requests share chunks and reuse each other's buffers. */
async function putAll(urls: readonly string[]): Promise<void> {
  const connections = urls.map((url) => new Connection(url));
  await Promise.all(VALUES.map((_, n) => connections[n % urls.length]?.call("KV/Put", putOf(n), () => undefined)));
  for (const connection of connections) connection[Symbol.dispose]();
}

async function storedDigests(member: EtcdServer): Promise<string[]> {
  const { kvs } = await member.services.kv.range(api.RangeRequest.create({ key: text("k/"), rangeEnd: text("k0") }), {});
  return kvs.map(({ value }) => sha256(value));
}

function isWholeBackup(blobs: readonly Uint8Array[]): boolean {
  const file = Buffer.concat(blobs);
  const body = file.subarray(0, -SHA_256_BYTES);
  return sha256(body) === file.subarray(-SHA_256_BYTES).toString("hex") && VALUES.every((value) => body.includes(Buffer.from(value)));
}

test("each member stores the values that clients sent to the leader and to followers", async () => {
  const { cluster, clientUrl } = await clusterOf(["a", "b", "c"], startEtcd);
  await putAll(cluster.names.map(clientUrl));
  const members = [...cluster.members.values()];
  for (const member of members) expect(await storedDigests(member)).toEqual(VALUES.map(sha256));
  expect(new Set(await Promise.all(members.map((member) => hashOf(member, VALUES.length + 1)))).size).toBe(1);

  const faulty = await clusterOf(["a"], await mutant("request-released-before-apply"));
  await putAll([faulty.clientUrl("a")]);
  expect(await storedDigests(faulty.cluster.member("a"))).not.toEqual(VALUES.map(sha256));
});

/** The leader has the entry, but no quorum until the client has gone. */
async function storedAfterCancellation(start: Start): Promise<string[]> {
  const { cluster, clientUrl, leader, followers } = await clusterOf(["a", "b"], start);
  const member = cluster.member(leader);
  const hasPending = async (count: number): Promise<boolean> =>
    (await member.metrics.text()).includes(`\netcd_server_proposals_pending ${count}\n`);
  await eventually("no proposal is pending", () => hasPending(0));
  await cluster.stop(followers[0] as string);
  const connection = new Connection(clientUrl(leader));
  connection.call("KV/Put", putOf(3), () => undefined).catch(() => undefined);
  await eventually("the put is proposed", () => hasPending(1));
  connection[Symbol.dispose]();
  await eventually("the put is canceled", () => hasPending(0));
  await cluster.startAll(followers);
  await eventually("the put is applied", async () => (await member.services.maintenance.status({}, {})).header?.revision === 2);
  return storedDigests(member);
}

test("a write that is applied after its client has gone stores the client's value", async () => {
  expect(await storedAfterCancellation(startEtcd)).toEqual([sha256(VALUES[3] as Uint8Array)]);
  expect(await storedAfterCancellation(await mutant("canceled-request-released"))).toEqual([]);
});

async function filledMember(start: Start): Promise<{ member: EtcdServer; url: string }> {
  const { cluster, clientUrl } = await clusterOf(["a"], start);
  await putAll([clientUrl("a")]);
  return { member: cluster.member("a"), url: clientUrl("a") };
}

/** The client's window has 64 KiB, so most blobs wait in the stream's queue. */
async function backupOverGrpc(start: Start): Promise<Uint8Array[]> {
  const { url } = await filledMember(start);
  await using client = new H2Client(Number(new URL(url).port));
  const answer = await client.unary("/etcdserverpb.Maintenance/Snapshot", new Uint8Array());
  return answer.messages.map(({ bytes }) => api.SnapshotResponse.decode(bytes).blob);
}

test("a client with a small window receives a whole backup", async () => {
  expect(isWholeBackup(await backupOverGrpc(startEtcd))).toBe(true);
  expect(await backupOverGrpc(await mutant("queued-response-released")).then(isWholeBackup, () => false)).toBe(false);
});

async function backupInProcess(start: Start): Promise<Uint8Array[]> {
  const { member } = await filledMember(start);
  const blobs: Uint8Array[] = [];
  for await (const { blob } of member.services.maintenance.snapshot({}, {})) blobs.push(blob);
  return blobs;
}

test("the blobs that a program collects form a whole backup", async () => {
  expect(isWholeBackup(await backupInProcess(startEtcd))).toBe(true);
  expect(isWholeBackup(await backupInProcess(await mutant("snapshot-blob-lent-to-program")))).toBe(false);
  await expect(backupInProcess(await mutant("backup-rows-released-early"))).rejects.toThrow();
});
