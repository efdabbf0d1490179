/** The cost of the continuous backup, the writes that a disaster loses, and the restore time. */
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { pathToFileURL } from "node:url";
import { parseArgs } from "node:util";
import { S3_ENVIRONMENT } from "../../modules/continuous-backup/s3-stub.ts";
import { startSeaweedfs } from "../../modules/continuous-backup/seaweedfs.ts";
import { freePorts } from "../../support/free-ports.ts";
import { ProcessCluster } from "../../support/process-cluster.ts";
import { holdfastKind, processorMs, residentBytes } from "../../support/server-process.ts";
import { eventually, sleep } from "../../support/waiting.ts";
import { type Acknowledged, concurrently, Load } from "./load.ts";

const USAGE = `npm run bench -- backup [options]
  --only PART       cost, loss or restore
  --members N       for cost and loss (3)
  --seconds N       of each measurement of the cost (5)
  --rounds N        of cost and loss (3)
  --megabytes N     of the store that is restored, in values of 4 KB (2000)
  --changes N       puts of 256 bytes after its snapshot (1000000)
  --seaweedfs PATH  back up to this S3 server instead of a directory
  --encrypt`;

const { values } = parseArgs({
  options: {
    server: { type: "string", default: "" },
    only: { type: "string" },
    members: { type: "string", default: "3" },
    seconds: { type: "string", default: "5" },
    rounds: { type: "string", default: "3" },
    megabytes: { type: "string", default: "2000" },
    changes: { type: "string", default: "1000000" },
    seaweedfs: { type: "string" },
    encrypt: { type: "boolean" },
    help: { type: "boolean" },
  },
});
const VALUE_BYTES = 4096;
const RATE = 1000;
const UTL = join(dirname(values.server), "etcdutl.js");
const [seconds, rounds] = [Number(values.seconds), Number(values.rounds)];

const utl = (...words: string[]): string =>
  execFileSync(process.execPath, [UTL, "backup", ...words], { encoding: "utf8", stdio: "pipe" }).trim();
const median = (numbers: readonly number[]): number => numbers.toSorted((a, b) => a - b)[numbers.length >> 1] as number;

interface Backup {
  readonly url: string;
  readonly serverFlags: readonly string[];
  readonly restoreFlags: readonly string[];
}

async function newCluster(size: number, flags: readonly string[]): Promise<ProcessCluster> {
  const common = ["--quota-backend-bytes", String(8 * 2 ** 30)];
  const cluster = new ProcessCluster({
    kind: holdfastKind(values.server),
    size,
    portBase: await freePorts(2 * size),
    flags: [...common, ...flags],
  });
  await cluster.startAll();
  return cluster;
}

function newestRevision({ url }: Backup): number {
  return (JSON.parse(utl("list", url, "-w", "json")) as { ranges: { toRevision: number }[] }).ranges.at(-1)?.toRevision ?? 0;
}

/** Writes per second, their 99th percentile in ms, and the members' CPU time per write in µs. */
async function measure(cluster: ProcessCluster, run: (continues: () => boolean) => Promise<Acknowledged[]>): Promise<number[]> {
  const [startMs, cpuMs] = [performance.now(), cluster.processorMs()];
  const puts = await run(() => performance.now() - startMs < seconds * 1000);
  const latencies = puts.map(({ latencyMs }) => latencyMs).sort((a, b) => a - b);
  const perSecond = (1000 * puts.length) / (performance.now() - startMs);
  return [perSecond, latencies[Math.floor(0.99 * puts.length)] as number, (1000 * (cluster.processorMs() - cpuMs)) / puts.length];
}

/** The runs with and without a backup alternate, so that both see the same machine. */
async function cost(newBackup: () => Backup): Promise<void> {
  const results = new Map<string, number[][]>();
  for (let round = 0; round < rounds; round++) {
    for (const backup of [undefined, newBackup()]) {
      await using cluster = await newCluster(Number(values.members), backup?.serverFlags ?? []);
      using load = new Load((await cluster.leader()).spec.clientUrl);
      const saturate = async (continues: () => boolean): Promise<Acknowledged[]> => {
        const puts: (Acknowledged | undefined)[] = [];
        await concurrently(64, async (n) => puts.push(await load.put(`key/${n % 10_000}`, VALUE_BYTES)) > 0 && continues());
        return puts.filter((put) => put !== undefined);
      };
      const steady = (continues: () => boolean): Promise<Acknowledged[]> => load.atRate(RATE, VALUE_BYTES, continues);
      await measure(cluster, steady);
      for (const [name, run] of [
        ["1,000/s", steady],
        ["saturated", saturate],
      ] as const) {
        const row = `${name}, ${backup === undefined ? "no backup" : "backup"}`;
        results.set(row, [...(results.get(row) ?? []), await measure(cluster, run)]);
      }
    }
  }
  for (const [row, runs] of [...results].sort()) {
    const [perSecond, p99, cpu] = [0, 1, 2].map((column) => median(runs.map((run) => run[column] as number)));
    console.log(
      `${row.padEnd(21)} ${perSecond?.toFixed(0)} writes/s of 4 KB, p99 ${p99?.toFixed(1)} ms, ${cpu?.toFixed(0)} µs of CPU time each`,
    );
  }
}

async function loss(newBackup: () => Backup): Promise<void> {
  const lost: number[] = [];
  for (let round = 0; round < rounds; round++) {
    const backup = newBackup();
    await using cluster = await newCluster(Number(values.members), backup.serverFlags);
    using load = new Load((await cluster.leader()).spec.clientUrl);
    await eventually("the backup has begun", () => newestRevision(backup) > 0);
    const writing = load.atRate(RATE, VALUE_BYTES, () => cluster.running.length > 0);
    await sleep(3000 + 1000 * Math.random());
    const killedMs = performance.now();
    await Promise.all(cluster.list.map((member) => cluster.kill(member)));
    const puts = await writing;
    const newest = newestRevision(backup);
    lost.push(Math.max(0, killedMs - (puts.find(({ revision }) => revision > newest)?.atMs ?? killedMs)));
  }
  console.log(`lost when all members are killed: ${lost.map((ms) => ms.toFixed(0)).join(", ")} ms of acknowledged writes`);
}

async function restore(backup: Backup, directory: string): Promise<void> {
  const keys = Math.ceil((Number(values.megabytes) * 1e6) / VALUE_BYTES / 100) * 100;
  const changes = Number(values.changes);
  {
    await using cluster = await newCluster(1, []);
    const { first } = cluster;
    using filler = new Load(first.spec.clientUrl);
    const batch = (n: number): string[] => Array.from({ length: 100 }, (_, i) => `key/${100 * n + i}`);
    await concurrently(4, async (n) => 100 * n < keys && filler.putAll(batch(n), VALUE_BYTES).then(() => true));
    await cluster.stop(first);
    const startMs = performance.now();
    cluster.launch(first, backup.serverFlags);
    await eventually("the first snapshot", () => cluster.output(first).includes("uploaded a snapshot"), 1_800_000);
    console.log(`start and first snapshot of ${values.megabytes} MB: ${((performance.now() - startMs) / 1000).toFixed(1)} s`);
    await cluster.untilServing();
    using load = new Load(first.spec.clientUrl);
    const put = (n: number): Promise<Acknowledged | undefined> => load.put(`changed/${n % 100_000}`, 256);
    await concurrently(
      256,
      async (n) => n < changes && ((await put(n)) ?? (await eventually("a put succeeds", () => put(n)))) !== undefined,
    );
    const revision = (await cluster.status(first, 60_000)).header?.revision;
    await eventually("the backup is complete", () => newestRevision(backup) === revision, 120_000);
  }
  for (const flags of [["--output"], ["--bump-revision", "0", "--data-dir"], ["--data-dir"]]) {
    const [startMs, target] = [performance.now(), join(directory, "restored")];
    const child = spawn(process.execPath, [UTL, "backup", "restore", backup.url, ...backup.restoreFlags, ...flags, target], {
      stdio: "ignore",
    });
    let [cpuMs, bytes] = [0, 0];
    for (; child.exitCode === null && child.signalCode === null; await sleep(50)) {
      cpuMs = Math.max(cpuMs, processorMs(child.pid as number));
      bytes = Math.max(bytes, residentBytes(child.pid as number));
    }
    assert.equal(child.exitCode, 0);
    const took = `${((performance.now() - startMs) / 1000).toFixed(1)} s, ${(cpuMs / 1000).toFixed(1)} s of CPU time, ${(bytes / 1e6).toFixed(0)} MB of memory`;
    console.log(`restore of ${values.megabytes} MB and ${changes} changes with ${flags.join(" ")}: ${took}`);
    rmSync(target, { recursive: true });
  }
}

async function main(directory: string): Promise<void> {
  Object.assign(process.env, S3_ENVIRONMENT);
  await using s3 = values.seaweedfs === undefined ? undefined : await startSeaweedfs(values.seaweedfs, join(directory, "s3"));
  const identity = join(directory, "identity");
  const encryption = values.encrypt === true ? ["--backup-recipient", utl("keygen", identity)] : [];
  let made = 0;
  const newBackup = (): Backup => {
    rmSync(join(directory, "backup"), { recursive: true, force: true });
    const url = s3?.url(`backup-${made++}`) ?? pathToFileURL(join(directory, "backup")).href;
    execFileSync(process.execPath, [UTL, "init", url], { stdio: "pipe" });
    return {
      url,
      serverFlags: ["--backup-url", url, ...encryption],
      restoreFlags: encryption.length === 0 ? [] : ["--identity", identity],
    };
  };
  if ((values.only ?? "cost") === "cost") await cost(newBackup);
  if ((values.only ?? "loss") === "loss") await loss(newBackup);
  if ((values.only ?? "restore") === "restore") await restore(newBackup(), directory);
}

if (values.help === true) console.log(USAGE);
else {
  const directory = mkdtempSync(join(tmpdir(), "holdfast-backup-"));
  await main(directory).finally(() => rmSync(directory, { recursive: true, force: true }));
}
