/** The scenarios print their times, and assert only what must hold on any machine. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { readdirSync } from "node:fs";
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { isMutation, now } from "../../chaos/history.ts";
import { Load } from "../../chaos/verify.ts";
import { Workload } from "../../chaos/workload.ts";
import { ROOT } from "../../support/built.ts";
import { Program } from "../../support/program.ts";
import { sleep } from "../../support/waiting.ts";
import { until } from "../examples/disasters/deployment.ts";
import { note } from "../examples/rollouts/load.ts";
import { bucketOutage, type Fault, LOSSES, machineAndBucket, stop, survivorLostToo } from "./faults.ts";
import { followGuide } from "./guide.ts";
import { underKubernetes } from "./kubernetes.ts";
import type { Host, Pair } from "./pair.ts";

interface Scenario {
  readonly needsRelease?: boolean;
  run(pair: Pair, released: string): Promise<void>;
}

type Step = readonly [name: string, fault: Fault];

const LOAD = { clients: 6, seed: 1, pauseMs: 20 };
const losses = (count: number): Step[] => Array.from({ length: count }, (_, at) => Object.entries(LOSSES)[Math.floor(at / 2) % 4] as Step);
const ROWS: readonly Step[] = [
  ...losses(8),
  ["graceful stop", stop],
  ["graceful stop", stop],
  ["bucket outage", bucketOutage],
  ["machine and bucket", machineAndBucket],
  ["survivor lost too", survivorLostToo],
];

export const SCENARIOS: Readonly<Record<string, Scenario>> = {
  rows: { run: (pair) => underLoad(pair, ROWS) },
  fifty: { run: (pair) => underLoad(pair, losses(50)) },
  large: { run: withLargeStore },
  busy: { run: onBusyMachine },
  kubernetes: {
    run: (pair) =>
      underKubernetes(
        pair,
        ROWS.filter((_, at) => at % 2 === 0 || at > 9),
      ),
  },
  guide: { run: followGuide },
  "previous-release": { run: besideRelease, needsRelease: true },
};

async function underLoad(pair: Pair, steps: readonly Step[]): Promise<void> {
  await pair.deploy();
  const load = new Load(pair, LOAD);
  await inject(pair, load.workload, steps);
  await judge(pair, load);
}

async function judge(pair: Pair, load: Load): Promise<void> {
  const { violations, ...counts } = await load.verdict();
  note(`${pair.takeovers} takeovers; ${JSON.stringify(counts)}`);
  assert.deepEqual(violations, []);
  assert.equal((await pair.bucket.record())?.generation.number, 1, "a failover has replaced the cluster");
  for (const { home } of pair.list) assert.doesNotMatch(readdirSync(join(home, ".data/member")).join(), /kept|replaced/);
}

/** The steps hit the leader and the follower in turn. */
async function inject(pair: Pair, workload: Workload, steps: readonly Step[]): Promise<void> {
  const pauses = new Map<string, number[]>();
  const disks = (): string => pair.list.map(({ dataMegabytes }) => `${dataMegabytes} MB`).join(" and ");
  note(`the data directories have ${disks()}`);
  for (const [at, [name, fault]] of steps.entries()) {
    await untilWritten(workload, pair.list[0]);
    const leader = await pair.leader();
    const [lost, startedMs] = [at % 2 === 0 ? leader : pair.otherThan(leader), now()];
    await fault(pair, lost, (survivor) => untilWritten(workload, survivor));
    const repairedMs = now();
    await pair.untilProtected();
    const pauseMs = longestPause(workload, startedMs);
    pauses.set(name, [...(pauses.get(name) ?? []), pauseMs]);
    const role = lost === leader ? "leader" : "follower";
    note(
      `${name} (${lost.name}, ${role}): writes paused for ${pauseMs} ms, protected ${Math.round(now() - repairedMs)} ms after the repair`,
    );
  }
  for (const [name, all] of pauses) note(`pauses after ${name}, in ms: ${all.sort((a, b) => a - b).join(" ")}`);
  note(`the data directories have ${disks()}`);
}

function writesOf({ history }: Workload) {
  return history.filter(({ outcome, exchange }) => outcome === "yes" && isMutation(exchange));
}

/** For more than one write, because the first may pass just before writes wait for the bucket. */
async function untilWritten(workload: Workload, { name }: Host): Promise<void> {
  const sinceMs = now();
  await until(
    `${name} acknowledges writes`,
    () => writesOf(workload).filter((one) => one.member === name && one.call > sinceMs).length > 30,
  );
}

function longestPause(workload: Workload, sinceMs: number): number {
  const times = [sinceMs, ...writesOf(workload).flatMap(({ ret }) => (ret > sinceMs ? ret : []))].sort((a, b) => a - b);
  return Math.round(Math.max(...times.map((ms, at) => ms - (times[at - 1] ?? ms))));
}

/** The watchers of a checked load would read the whole store. */
async function withLargeStore(pair: Pair): Promise<void> {
  pair.flags = ["--quota-backend-bytes", String(8 * 2 ** 30)];
  await pair.deploy();
  const put = (at: number): Promise<string> =>
    pair.call(pair.list[0], "/v3/kv/put", { key: btoa(`large/${at}`), value: randomBytes(2 ** 20).toString("base64") }, 60_000);
  for (let at = 0; at < 2048; at += 2) await Promise.all([at, at + 1].map((one) => until("a value is stored", () => put(one))));
  await pair.untilProtected();
  const workload = new Workload({ ...LOAD, simple: true, endpoint: (client) => (pair.list[client % 2] as Host).endpoint }).start();
  await inject(pair, workload, losses(8));
  await workload.stop();
}

/** No fault, but twice as many busy loops as cores. */
async function onBusyMachine(pair: Pair): Promise<void> {
  const durationMs = 60_000 * Number(process.env.HOLDFAST_BUSY_MINUTES ?? 60);
  await pair.deploy();
  const loop = `for (const end = Date.now() + ${durationMs}; Date.now() < end; );`;
  const [load, startedMs] = [new Load(pair, { ...LOAD, pauseMs: 200 }), now()];
  await Promise.all(Array.from({ length: 2 * availableParallelism() }, () => new Program([process.execPath, "-e", loop]).succeeds()));
  note(`the longest pause in ${durationMs / 60_000} minutes was ${longestPause(load.workload, startedMs)} ms`);
  await judge(pair, load);
}

async function doctorOf({ endpoint }: Host): Promise<string> {
  const doctor = new Program([process.execPath, join(ROOT, "dist/cli/etcdctl.js"), "--endpoints", endpoint.url, "doctor"]);
  await doctor.ended;
  return doctor.stdout.replaceAll(/\s+/g, " ");
}

/** A rollback after a takeover, a loss that the previous release must wait out, and the upgrade. */
async function besideRelease(pair: Pair, released: string): Promise<void> {
  const [first, second] = pair.list;
  await pair.deploy();
  const load = new Load(pair, LOAD);
  await first.process?.kill();
  await untilWritten(load.workload, second);
  pair.start(first, released);
  await until("the record lists both replicas, but no pair", async () => {
    const record = await pair.bucket.record();
    return record?.inSync?.length === 2 && record.pair === undefined;
  });
  await until("both vote", async () => !(await pair.call(second, "/v3/cluster/member/list", {})).includes("isLearner"));
  await first.process?.kill();
  await sleep(10_000);
  await assert.rejects(pair.read(second), "a replica has taken over from one of the previous release");
  pair.start(first, released);
  await untilWritten(load.workload, first);
  for (const [host, checkout] of [
    [second, released],
    [first, undefined],
    [second, undefined],
  ] as const) {
    assert(await host.process?.stop());
    pair.start(host, checkout);
    await untilWritten(load.workload, host);
    // The leader then runs the previous release.
    if (host === first) await until("doctor names the release", async () => /runs this release/.test(await doctorOf(first)));
  }
  await pair.untilProtected();
  await inject(pair, load.workload, losses(1));
  await judge(pair, load);
}
