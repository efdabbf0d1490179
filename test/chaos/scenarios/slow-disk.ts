/** Members whose fsyncs are slow or hang. strace delays the system calls of the real process. */

import * as api from "../../../src/api/index.ts";
import { HELPED_AFTER } from "../../../src/server/consensus/transfer-backoff.ts";
import type { Member, ProcessCluster } from "../../support/process-cluster.ts";
import { eventually, sleep } from "../../support/waiting.ts";
import type { Scenario, Stage } from "../scenario.ts";
import { trace } from "../strace.ts";

/** etcd's default. */
const ELECTION_MS = 1000;
const TTL_SECONDS = 5;
const LEASES_PER_MEMBER = 5;
const HUNG_MS = 600_000;

/** Delays each fsync of the member. */
function delayFsyncs(member: Member, ms: number): Promise<AsyncDisposable> {
  const calls = "fsync,fdatasync";
  return trace(member, ["-o", "/dev/null", "-e", `trace=${calls}`, "-e", `inject=${calls}:delay_enter=${ms * 1000}`]);
}

/** One client per member, each of which keeps leases alive and remembers its longest wait. */
class Clients implements AsyncDisposable {
  readonly longestWaitMs = new Map<Member, number>();
  readonly failures: string[] = [];
  readonly #cluster: ProcessCluster;
  readonly #running: Promise<void>[] = [];
  #stopped = false;

  constructor(cluster: ProcessCluster) {
    this.#cluster = cluster;
  }

  async keepLeasesAlive(member: Member): Promise<void> {
    for (let i = 0; i < LEASES_PER_MEMBER; i++) {
      const id = await grant(this.#cluster, member);
      this.#repeat(member, (TTL_SECONDS * 1000) / 3, () => requireAlive(this.#cluster, member, id));
    }
  }

  /** The keep-alive for a new lease is the request that has to wait for the leader's disk. */
  write(member: Member): void {
    this.#repeat(member, 30, () => this.#cluster.call(member, "/v3/kv/put", { key: btoa("load"), value: btoa("v") }));
    this.#repeat(member, 100, async () => requireAlive(this.#cluster, member, await grant(this.#cluster, member)));
  }

  #repeat(member: Member, pauseMs: number, request: () => Promise<unknown>): void {
    const run = async (): Promise<void> => {
      while (!this.#stopped) {
        const startMs = performance.now();
        await request().catch((error: unknown) => this.failures.push(String(error)));
        this.longestWaitMs.set(member, Math.max(this.longestWaitMs.get(member) ?? 0, performance.now() - startMs));
        await sleep(pauseMs);
      }
    };
    this.#running.push(run());
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stopped = true;
    await Promise.all(this.#running);
  }
}

async function grant(cluster: ProcessCluster, member: Member): Promise<string> {
  return String(api.parseJson(api.LeaseGrantResponse, await cluster.call(member, "/v3/lease/grant", { TTL: TTL_SECONDS })).id);
}

async function requireAlive(cluster: ProcessCluster, member: Member, id: string): Promise<void> {
  const response = await cluster.call(member, "/v3/lease/keepalive", { ID: id });
  if (!response.includes(`"TTL":"${TTL_SECONDS}"`)) throw new Error(`keep-alive of lease ${id} through ${member.name}: ${response}`);
}

async function untilExpired(cluster: ProcessCluster, member: Member, id: string): Promise<void> {
  await eventually("an abandoned lease expires", async () =>
    (await cluster.call(member, "/v3/lease/timetolive", { ID: id })).includes('"TTL":"-1"'),
  );
}

async function probe({ spec }: Member, path: string): Promise<number> {
  const response = await fetch(`${spec.clientUrl}${path}`, { signal: AbortSignal.timeout(5000) });
  await response.text();
  return response.status;
}

async function oneDisk(stage: Stage, cluster: ProcessCluster, role: "leader" | "follower", fsyncMs: number): Promise<void> {
  const leader = await cluster.leader();
  const sick = role === "leader" ? leader : (cluster.list.find((member) => member !== leader) as Member);
  const healthy = cluster.list.filter((member) => member !== sick);
  const through = healthy[0] as Member;
  const clients = new Clients(cluster);
  {
    await using _ = clients;
    for (const member of cluster.list) await clients.keepLeasesAlive(member);
    for (const member of healthy) clients.write(member);
    await sleep(1000);
    clients.longestWaitMs.clear();
    await using _delay = await delayFsyncs(sick, fsyncMs);
    await eventually(`${sick.name} is not ready`, async () => (await probe(sick, "/readyz")) === 503);
    await eventually("a healthy member leads", async () => (await cluster.leader()) !== sick);
    // It outlasts the TTL of the other leases, too.
    await untilExpired(cluster, through, await grant(cluster, through));
    stage.require((await probe(sick, "/livez")) === 200, `${sick.name} fails /livez`);
    for (const member of healthy) stage.require((await probe(member, "/readyz")) === 200, `${member.name} is not ready`);
  }
  const waitedMs = Math.max(...healthy.map((member) => clients.longestWaitMs.get(member) ?? 0));
  stage.note(`${role}, ${fsyncMs === HUNG_MS ? "hung" : `${fsyncMs} ms`}: longest wait at a healthy member ${Math.round(waitedMs)} ms`);
  stage.require(clients.failures.length === 0, `${clients.failures.length} requests failed, first: ${clients.failures[0]}`);
  stage.requireWithin("a request at a healthy member", waitedMs, 2 * ELECTION_MS);
  await eventually(`${sick.name} is ready again`, async () => (await probe(sick, "/readyz")) === 200);
}

export const SLOW_DISK_SCENARIOS: readonly Scenario[] = [
  {
    name: "disk-hangs",
    about:
      "three members: the leader's disk hangs, then a follower's; no request at a healthy member waits for two election timeouts, and only abandoned leases expire",
    quick: true,
    async run(stage) {
      const cluster = stage.cluster(3);
      await cluster.startAll();
      await oneDisk(stage, cluster, "leader", HUNG_MS);
      await oneDisk(stage, cluster, "follower", HUNG_MS);
      for (const fsyncMs of stage.long ? [400, HUNG_MS, 400] : []) {
        // A successor that lags sooner concludes that transfers do not help, and keeps leading.
        await sleep(1.25 * HELPED_AFTER * ELECTION_MS);
        await oneDisk(stage, cluster, "leader", fsyncMs);
      }
    },
  },
  {
    name: "all-disks-slow",
    about: "three members: every fsync takes 400 ms; the leader stays, all members are ready, and only abandoned leases expire",
    quick: false,
    async run(stage) {
      const cluster = stage.cluster(3);
      await cluster.startAll();
      const [a, b, c] = cluster.list as [Member, Member, Member];
      await using clients = new Clients(cluster);
      for (const member of cluster.list) await clients.keepLeasesAlive(member);
      await using _a = await delayFsyncs(a, 400);
      await using _b = await delayFsyncs(b, 400);
      await using _c = await delayFsyncs(c, 400);
      const { raftTerm } = await cluster.status(a);
      for (const member of cluster.list) clients.write(member);
      for (let round = 0; round < stage.rounds(2, 5); round++) {
        await untilExpired(cluster, a, await grant(cluster, a));
        for (const member of cluster.list) stage.require((await probe(member, "/readyz")) === 200, `${member.name} is not ready`);
      }
      stage.require((await cluster.status(a)).raftTerm === raftTerm, "the leader has changed");
      stage.require(clients.failures.length === 0, `${clients.failures.length} requests failed, first: ${clients.failures[0]}`);
    },
  },
];
