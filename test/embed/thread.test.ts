/**
 * A member in a thread of its own, from the package as it is built: a thread cannot be started from
 * sources.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import type * as concurrency from "../../src/client/concurrency/index.ts";
import type * as holdfast from "../../src/index.ts";
import { IS_FULL, inFull } from "../support/amounts.ts";
import { prepareBuild, ROOT } from "../support/built.ts";
import { freePorts } from "../support/free-ports.ts";
import { eventually } from "../support/waiting.ts";

type Package = typeof holdfast;
let startEtcd: Package["startEtcd"];
let compare: Package["compare"];
let op: Package["op"];
let openSession: (typeof concurrency)["openSession"];
let scratch: string;

beforeAll(async () => {
  prepareBuild();
  const built = (path: string): Promise<unknown> => import(pathToFileURL(join(ROOT, "dist", path)).href);
  ({ startEtcd, compare, op } = (await built("index.js")) as Package);
  ({ openSession } = (await built("client/concurrency/index.js")) as typeof concurrency);
  scratch = mkdtempSync(join(tmpdir(), "holdfast-thread-"));
}, 120_000);
afterAll(() => rmSync(scratch, { recursive: true, force: true }));

const ALONE = { thread: true, listenPeerUrls: [], listenClientUrls: [] } as const;

const ELECTION_MS = 1500;

async function failureOf(promise: Promise<unknown>): Promise<Error & { reason?: string }> {
  return promise.then(
    () => new Error("nothing failed"),
    (error: Error) => error,
  );
}

describe("thread: true", () => {
  it("is used as any other member", async () => {
    const lines: string[] = [];
    const log = (_: object, message: string): void => void lines.push(message);
    const logger = { debug: log, info: log, warn: log, error: log, child: () => logger };
    await using server = await startEtcd({ ...ALONE, inMemory: true, logger });
    await server.ready;
    await eventually(() =>
      expect([server.name, server.isLeader, server.leader, server.status]).toEqual(["default", true, server.id, "ready"]),
    );
    const { client } = server;
    const watch = client.watch("", { prefix: true });
    await watch.ready;
    const puts = Array.from({ length: 300 }, (_, i) => client.put(`k/${i}`, "ä".repeat(i)));
    const revisions = (await Promise.all(puts)).map(({ revision }) => revision);
    expect(new Set(revisions).size).toBe(300);
    const seen: string[] = [];
    while (seen.length < 300) for (const { key } of (await watch.next()).value?.events ?? []) seen.push(key);
    expect(new Set(seen).size).toBe(300);
    expect((await client.get("k/299"))?.value).toBe("ä".repeat(299));
    expect(await client.txn().if(compare.absent("k/0")).do(op.put("x", "1")).else(op.get("k/1")).commit()).toMatchObject({
      succeeded: false,
      results: [{ value: "ä" }],
    });
    const long = "ö".repeat(500_000);
    await client.put("long", long);
    expect((await client.get("long"))?.value === long).toBe(true);
    let streamed = 0;
    for await (const { value } of client.entries("k/", { prefix: true })) streamed += value.length;
    expect(streamed).toBe((299 * 300) / 2);
    const session = await openSession(client, { ttlSeconds: 5 });
    expect(await session.withLock("lock", () => "held")).toBe("held");
    await session.close();

    expect(await failureOf(client.put("a", "b", { lease: 77n }))).toMatchObject({ reason: "lease-not-found", name: "RpcError" });
    const signal = AbortSignal.abort();
    expect(await failureOf(client.get("a", { signal }))).toMatchObject({ name: "AbortError" });
    const open = client.watch("a", { signal: AbortSignal.timeout(20) });
    expect(await failureOf(open.next())).toMatchObject({ name: "TimeoutError" });
    const texts = [server.metrics.text(), server.metrics.text()];
    await texts[0];
    texts.push(server.metrics.text());
    for (const text of await Promise.all(texts)) expect(text).toContain("etcd_server_is_leader 1");
    expect(() => server.server.raftStatus()).toThrow(/in the member's own thread/);
    expect(lines).toContain("published local member to cluster through raft");

    const pending = client.watch("quiet").next();
    await server.close();
    expect(await pending).toMatchObject({ done: true });
    expect(server.status).toBe("closed");
  });

  inFull("keeps its leadership and its followers while the program blocks", async () => {
    const port = await freePorts(3);
    const urls = [0, 1, 2].map((i) => `http://127.0.0.1:${port + i}`);
    const initialCluster = urls.map((url, i) => `m${i}=${url}`).join(",");
    const members = await Promise.all(
      urls.map((url, i) =>
        startEtcd({
          ...ALONE,
          name: `m${i}`,
          dataDir: join(scratch, `m${i}`),
          listenPeerUrls: [url],
          initialCluster,
          unsafeNoFsync: true,
          electionTimeout: ELECTION_MS,
        }),
      ),
    );
    await Promise.all(members.map(({ ready }) => ready));
    const leader = (): holdfast.EtcdServer => members.find(({ isLeader }) => isLeader) as holdfast.EtcdServer;
    await eventually("there is a leader", leader);
    const term = async (): Promise<number> => (await leader().client.put("a", "1")).header.raftTerm;
    // On a machine that stands still itself they may elect somebody now and then. Members that wait
    // for the program do so each time.
    await eventually("the same leads after the program has stood still", async () => {
      const before = [leader().id, await term()];
      // Nobody would wait for longer before an election.
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, IS_FULL ? 10_000 : 2.5 * ELECTION_MS);
      expect([leader().id, await term()]).toEqual(before);
      return true;
    });
    await Promise.all(members.map((member) => member.close()));
  });

  it("rejects what a member in the program's thread rejects, by the same errors", async () => {
    const dataDir = join(scratch, "locked");
    await using first = await startEtcd({ ...ALONE, dataDir });
    await first.ready;
    expect(await failureOf(startEtcd({ ...ALONE, dataDir }))).toMatchObject({ reason: "data-directory-locked" });
    expect(await failureOf(startEtcd({ ...ALONE, heartbeatInterval: 0 }))).toMatchObject({ name: "ConfigError", reason: "invalid-config" });
    const clock = { thread: true, random: { next: () => 1 } } as unknown as holdfast.EtcdConfig;
    expect(await failureOf(startEtcd(clock))).toMatchObject({ message: "random cannot be given to a member in a thread of its own" });
    const reason = new Error("never mind");
    expect(await failureOf(startEtcd({ ...ALONE, inMemory: true }, { signal: AbortSignal.abort(reason) }))).toBe(reason);
  });
});
