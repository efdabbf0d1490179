/** Members whose files have left the page cache, on a disk whose reads are slow or hang. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import * as api from "../../../src/api/index.ts";
import type { Member, ProcessCluster } from "../../support/process-cluster.ts";
import { eventually, sleep } from "../../support/waiting.ts";
import type { LeaseLoad } from "../lease-load.ts";
import type { Scenario, Stage } from "../scenario.ts";
import { trace } from "../strace.ts";

const SLOW_MS = 15;
const HUNG_MS = 600_000;
/** Longer than an election timeout, and than a lease's TTL. */
const HANG_MS = 4000;
const TTL_SECONDS = 3;
const NO_CACHES = ["--value-cache-bytes=1", "--range-cache-bytes=1"];

/** Delays each read of the member, and reports each as a miss of the page cache. */
async function delayReads(stage: Stage, member: Member, ms: number): Promise<AsyncDisposable> {
  const log = join(stage.directory, `reads-${member.name}-${ms}.txt`);
  const pid = member.process?.pid;
  const faults = ["-e", `inject=pread64,preadv:delay_enter=${ms * 1000}`, "-e", "inject=preadv2:error=EAGAIN"];
  const tracing = await trace(member, ["-y", "-s", "0", "-o", log, "-e", "trace=read,readv,pread64,preadv,preadv2", ...faults]);
  return {
    async [Symbol.asyncDispose]() {
      await tracing[Symbol.asyncDispose]();
      const reads = [...readFileSync(log, "utf8").matchAll(/^(\d+) +(?:read|readv|pread64|preadv)\(\d+<(.*\/member\/[^>]*)>/gm)];
      const blocking = reads.filter(([, thread]) => Number(thread) === pid);
      stage.require(blocking.length === 0, `${member.name} read ${blocking[0]?.[2]} on its event loop; ${blocking.length} such reads`);
      stage.require(reads.length > 0, `${member.name} has read none of its files`);
    },
  };
}

/** A keep-alive through each member, and the probe, must not wait for a read that never ends. */
async function whileHung(stage: Stage, cluster: ProcessCluster, sick: Member): Promise<void> {
  const put = (value: string): Promise<string> => cluster.call(sick, "/v3/kv/put", { key: btoa("cold"), value: btoa(value) });
  const revision = api.parseJson(api.PutResponse, await put("old")).header?.revision;
  await put("new");
  // The store has written the old value by now, and keeps it only in its files.
  await sleep(1000);
  const id = String(api.parseJson(api.LeaseGrantResponse, await cluster.call(sick, "/v3/lease/grant", { TTL: TTL_SECONDS })).id);
  const { raftTerm } = await cluster.status(sick);
  // The first probe loads the router from the program's files, whose reads would hang too.
  await (await fetch(`${sick.spec.clientUrl}/livez`)).text();
  let get: Promise<string>;
  {
    await using _ = await delayReads(stage, sick, HUNG_MS);
    get = cluster.call(sick, "/v3/kv/range", { key: btoa("cold"), revision }).catch(String);
    for (const end = performance.now() + HANG_MS; performance.now() < end; await sleep(200)) {
      const probe = await fetch(`${sick.spec.clientUrl}/livez`, { signal: AbortSignal.timeout(5000) });
      stage.require(probe.status === 200, `${sick.name} fails /livez: ${await probe.text()}`);
      for (const member of cluster.list) {
        const response = await cluster.call(member, "/v3/lease/keepalive", { ID: id });
        stage.require(response.includes(`"TTL":"${TTL_SECONDS}"`), `keep-alive through ${member.name}: ${response}`);
      }
    }
  }
  stage.require((await get).includes(btoa("old")), `the get that waited for the disk: ${await get}`);
  stage.require((await cluster.status(sick)).raftTerm === raftTerm, "the leader has changed");
}

/** The followers skip the reads of a response, so only the leader's applier waits for them. */
async function duringLongWrite(stage: Stage, cluster: ProcessCluster, sick: Member): Promise<void> {
  for (let batch = 0; batch < 25; batch++) {
    const success = Array.from({ length: 100 }, (_, n) => ({ request_put: { key: btoa(`many/${batch}/${n}`), value: btoa("v") } }));
    await cluster.call(sick, "/v3/kv/txn", { success });
  }
  await sleep(1000);
  const healthy = cluster.list.find((member) => member !== sick) as Member;
  await using _ = await delayReads(stage, sick, HUNG_MS);
  cluster.call(sick, "/v3/kv/deleterange", { key: btoa("many/"), range_end: btoa("many0"), prev_kv: true }).catch(() => undefined);
  const { leader } = await cluster.status(healthy);
  await eventually("a healthy member leads", async () => (await cluster.status(healthy)).leader !== leader);
}

export const SLOW_READ_SCENARIOS: readonly Scenario[] = [
  {
    name: "slow-reads",
    about:
      "three members without caches: each read takes 15 ms under transactions, prev_kv watchers, expiring leases and compactions; then the leader's reads hang. No event loop reads a member's file",
    quick: true,
    async run(stage) {
      const cluster = stage.cluster(3, { flags: NO_CACHES });
      await cluster.startAll();
      const [a, b, c] = cluster.list as [Member, Member, Member];
      let leases: LeaseLoad | undefined;
      const load = stage.load(cluster, { clients: 6, keys: 200, compactEvery: 150, onEvent: (event, at) => leases?.onEvent(event, at) });
      await load.progress(200);
      {
        await using _a = await delayReads(stage, a, SLOW_MS);
        await using _b = await delayReads(stage, b, SLOW_MS);
        await using _c = await delayReads(stage, c, SLOW_MS);
        const holding = stage.leaseLoad({
          holders: 3,
          history: load.workload.history,
          endpoint: (holder) => (cluster.list[holder] ?? a).endpoint,
        });
        leases = holding;
        for (let round = 0; round < stage.rounds(4, 20); round++) await load.progress(100);
        await holding.stop();
        await eventually("the abandoned leases expire", () => holding.attachedLeft === 0);
      }
      const verdict = await load.verdict();
      stage.requireGood({ ...verdict, violations: [...verdict.violations, ...leases.violations()] });
      await whileHung(stage, cluster, await cluster.leader());
      await duringLongWrite(stage, cluster, await cluster.leader());
    },
  },
];
