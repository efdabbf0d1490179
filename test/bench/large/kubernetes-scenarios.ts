/** The scenarios with Kubernetes objects. */
import { eventually, sleep } from "../../support/waiting.ts";
import { Connection } from "../grpc-client.ts";
import { inFlight } from "../in-flight.ts";
import { KubernetesLoad, type LoadResult, P99_LIMIT_MS, Watcher, WRITES_PER_NODE_SECOND, within } from "./kubernetes-load.ts";
import { pod } from "./objects/index.ts";
import { PODS, Registry } from "./registry.ts";
import { expectCount } from "./requests.ts";
import { GB, type Run, type Scenario } from "./scenario.ts";
import { largestSize } from "./search.ts";
import { START_DEADLINE_MS, secondsOf } from "./server.ts";
import { atLeast, atMost, show } from "./table.ts";

/** A server must not keep its writes fast by starving its watchers. */
const WATCH_LAG_LIMIT_MS = 1000;

function describe({ p99Ms, writes, pages, failures, watchLagMs }: LoadResult): string {
  return `p99 ${show(p99Ms)} ms, ${show(writes)} writes, ${pages} pages, ${failures} failures, watch lag ${show(Math.round(watchLagMs))} ms`;
}

/** Runs the load of `--nodes` nodes until `during` resolves, and returns the write p99 in ms. */
async function p99During({ server, nodes, note }: Run, registry: Registry, what: string, during: () => Promise<unknown>): Promise<number> {
  const result = await KubernetesLoad.run(server.url, registry, nodes, during);
  note(`${what}: ${describe(result)}`);
  return result.p99Ms;
}

async function usualP99(run: Run, registry: Registry): Promise<number> {
  await p99During(run, registry, "warm-up", () => sleep(run.seconds * 500));
  return p99During(run, registry, "usual load", () => sleep(run.seconds * 1000));
}

/** One step of the search. It ends early once more than 1 % of its writes are too slow. */
async function holds({ server, seconds, note }: Run, registry: Registry, nodes: number): Promise<boolean> {
  const allowed = (nodes * WRITES_PER_NODE_SECOND * seconds) / 100;
  const startRevision = registry.revision;
  let compacted: Promise<boolean> | undefined;
  let isComplete = false;
  let cpu = "";
  const result = await KubernetesLoad.run(server.url, registry, nodes, async (load) => {
    const [startMs, serverMs, usage] = [performance.now(), server.processorMs(), process.cpuUsage()];
    const isLost = (): boolean => load.slowWrites > allowed;
    if (!(await within(seconds * 250, isLost))) {
      compacted = registry.compact(startRevision).then(
        () => true,
        () => false,
      );
      isComplete = !(await within(seconds * 750, isLost));
    }
    const { user, system } = process.cpuUsage(usage);
    const cores = (ms: number): string => (ms / (performance.now() - startMs)).toFixed(2);
    cpu = `cores: server ${cores(server.processorMs() - serverMs)}, load ${cores((user + system) / 1000)}`;
  });
  if ((await compacted) === false) throw new Error(`the compaction to revision ${startRevision} failed`);
  const held = isComplete && result.p99Ms < P99_LIMIT_MS && result.failures === 0 && result.watchLagMs < WATCH_LAG_LIMIT_MS;
  note(`${show(nodes)} nodes ${held ? "held" : "not held"}: ${describe(result)}; ${cpu}`);
  // The backlog of an overload must not count against the next step.
  if (!held) await server.idle();
  return held;
}

export const largestCluster: Scenario = {
  rows: { kubernetes: "the largest cluster with write p99 under 50 ms, on --gigabytes / 60 of pods" },
  diskBytes: ({ gigabytes, seconds }) => (gigabytes / 30 + seconds / 2) * GB,
  async measure(run) {
    const { server, gigabytes, seconds, nodes, record, note } = run;
    const registry = new Registry(server.connection);
    await registry.fillPods((gigabytes / 60) * GB, false);
    await server.idle();
    note(`${show(registry.pods)} pods at every size; one compaction in each step of ${seconds} s (Kubernetes: every 300 s)`);
    await p99During(run, registry, "warm-up", () => sleep(seconds * 500));
    const largest = await largestSize(2 * nodes, (size) => holds(run, registry, size));
    record(
      `Kubernetes, ${server.list.length}-member store, compaction every ${seconds} s: largest cluster, nodes`,
      largest,
      atLeast(3, "etcd"),
    );
  },
};

export const largestSecureCluster: Scenario = {
  rows: { "kubernetes-tls": "the same on the leader of three members with mutual TLS" },
  members: 3,
  secure: true,
  diskBytes: (sizes) => 3 * largestCluster.diskBytes(sizes),
  async measure(run) {
    await run.server.leadBy(run.server.first);
    await largestCluster.measure(run);
  },
};

export const manyBytes: Scenario = {
  rows: {
    "restart-bytes": "restart after kill -9 with --gigabytes of pods, half of them history",
    history: "disk and memory of that store, and write p99 while its history is compacted",
  },
  diskBytes: ({ gigabytes }) => gigabytes * 1.7 * GB,
  async measure(run) {
    const { server, gigabytes, seconds, wants, record } = run;
    const name = `${gigabytes} GB of pods`;
    const registry = new Registry(server.connection);
    record(`${name}: fill, MB/s`, (gigabytes * 1000) / (await secondsOf(() => registry.fillPods(gigabytes * GB, true))));
    if (wants("restart-bytes")) {
      record(`${name}: restart after kill -9, s`, await server.crashAndRestart(pod(registry.pods - 1, 0).key), atMost(0.25, "etcd"));
      registry.connection = server.connection;
    }
    await expectCount(server.connection, PODS, registry.pods);
    if (!wants("history")) return;
    await server.idle();
    record(`${name}: disk, GB`, server.diskBytes() / GB, atMost(Number((gigabytes / 3).toPrecision(3))));
    const filled = registry.revision;
    const usual = await usualP99(run, registry);
    record(`${name}: usual write p99, ms`, usual);
    let compactionSeconds = 0;
    const during = await p99During(run, registry, "compaction", async () => {
      // A shorter time has too few writes for a percentile.
      [compactionSeconds] = await Promise.all([secondsOf(() => registry.compact(filled)), sleep(1000)]);
    });
    record(`${name}: compaction of the history, s`, compactionSeconds);
    record(`${name}: write p99 during it / usual`, during / usual, atMost(2));
    // A server may respond first and reclaim the space afterwards.
    const after = await p99During(run, registry, "after the compaction", () => sleep(seconds * 1000));
    record(`${name}: write p99 in the next ${seconds} s / usual`, after / usual, atMost(2));
    record(`${name}: disk after that, GB`, server.diskBytes() / GB);
    record(`${name}: peak anonymous memory, GB`, server.takePeakMemory().anonymous / GB, atMost(2));
  },
};

/** Until `task` settles, compacts to `first` and then to the revision of one interval earlier. */
async function compactDuring(task: Promise<unknown>, registry: Registry, first: number, intervalMs: number): Promise<number> {
  let isDone = false;
  const compactions = async (): Promise<number> => {
    // The first starts immediately, so that even a short task runs beside one.
    for (let count = 1, revision = first; ; count += 1) {
      const next = registry.revision;
      await Promise.all([within(intervalMs, () => isDone), registry.compact(revision)]);
      if (isDone) return count;
      revision = next;
    }
  };
  const [count] = await Promise.all([
    compactions(),
    task.finally(() => {
      isDone = true;
    }),
  ]);
  return count;
}

export const learner: Scenario = {
  rows: { learner: "a learner joins 8/30 of --gigabytes of pods under load, and is promoted" },
  diskBytes: ({ gigabytes }) => ((gigabytes * 8) / 30) * 4.5 * GB,
  async measure(run) {
    const { server, seconds, record, note } = run;
    const gigabytes = (run.gigabytes * 8) / 30;
    const name = `learner, ${show(gigabytes)} GB`;
    const registry = new Registry(server.connection);
    await registry.fillPods(gigabytes * GB, false);
    await server.idle();
    const earlier = registry.revision;
    record(`${name}: usual write p99, ms`, await usualP99(run, registry));
    const member = await server.add(server.first, true);
    const id = (await server.memberList(server.first)).find(({ isLearner }) => isLearner)?.id;
    const join = async (): Promise<void> => {
      const process = server.launch(member);
      const promote = (): Promise<unknown> => server.call(server.first, "/v3/cluster/member/promote", { ID: String(id) });
      await eventually("the learner is promoted", async () => process.ending ?? promote(), START_DEADLINE_MS);
      // The leader may accept the promotion before the learner has loaded the snapshot.
      await server.untilServing(START_DEADLINE_MS);
      if (!member.isRunning) throw new Error(`the learner exited:\n${process.output().slice(-2000)}`);
    };
    let compactions: Promise<number> | undefined;
    const p99 = await p99During(run, registry, "join", async () => {
      const joined = secondsOf(join);
      compactions = compactDuring(joined, registry, earlier, seconds * 1000);
      // A failure is thrown below.
      compactions.catch(() => undefined);
      record(`${name}: promoted and serving after, s`, await joined);
    });
    note(`${await compactions} compactions meanwhile, at most one every ${seconds} s`);
    record(`${name}: write p99 meanwhile, ms`, p99);
    using connection = new Connection(member.spec.clientUrl);
    await expectCount(connection, PODS, registry.pods);
  },
};

export const lateWatcher: Scenario = {
  rows: { watcher: "write p99 while a watcher catches up on --keys / 20 revisions" },
  diskBytes: ({ keys }) => GB + (keys / 20) * 6000,
  async measure(run) {
    const { server, keys, seconds, nodes, record } = run;
    const revisions = Math.ceil(keys / 20);
    const name = `watcher ${show(revisions)} revisions behind`;
    const registry = new Registry(server.connection);
    await registry.fillPods(nodes * 10_000, false);
    await registry.addNodes(nodes);
    const start = registry.revision;
    await inFlight(revisions, 256, () => registry.write(nodes));
    await server.idle();
    const usual = await usualP99(run, registry);
    record(`${name}: usual write p99, ms`, usual);
    const during = await p99During(run, registry, "catching up", async () => {
      const target = registry.revision;
      using watcher = new Watcher(server.url, start);
      const elapsed = await secondsOf(() => within(seconds * 2000, () => watcher.revision >= target));
      record(`${name}: events/s`, (watcher.revision - start) / elapsed);
    });
    record(`${name}: write p99 / usual`, during / usual, atMost(2));
  },
};

export const corruptionCheck: Scenario = {
  rows: { corruption: "the initial corruption check among three members with 8/30 of --gigabytes of pods" },
  members: 3,
  diskBytes: ({ gigabytes }) => ((gigabytes * 8) / 30) * 4.5 * GB,
  async measure(run) {
    const { server, record } = run;
    const gigabytes = (run.gigabytes * 8) / 30;
    const name = `${show(gigabytes)} GB of pods`;
    await server.leadBy(server.first);
    await new Registry(server.connection).fillPods(gigabytes * GB, false);
    await server.idle();
    record(`${name}: HashKV, CPU s per GiB`, (await server.hashCpuSeconds()) / ((gigabytes * GB) / 2 ** 30), atMost(4));
    await server.kill(server.first);
    const restarted = server.launch(server.first, ["--log-level", "info", "--feature-gates", "InitialCorruptCheck=true"]);
    const seconds = await secondsOf(() => server.untilServing(START_DEADLINE_MS));
    const log = restarted.output();
    if (!log.includes("initial corruption checking passed")) throw new Error(`the corruption check did not pass:\n${log.slice(-2000)}`);
    record(`${name}: restart with the corruption check, s`, seconds);
  },
};
