/**
 * `npm run bench -- queue --bullmq DIR`: jobs per second, from `add` to the acknowledgement. Three
 * processes each embed a member on disk, add jobs of 100 bytes, and run a third of the workers. The
 * handlers only record their jobs, and the run fails if one is lost.
 *
 * DIR is a project with `bullmq` and `ioredis` installed. The same processes then use one
 * `redis-server` with `appendfsync always`. It has no replicas, so it stores each job once.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { freePorts } from "../../support/free-ports.ts";
import { processorMs } from "../../support/server-process.ts";
import { sleep } from "../../support/waiting.ts";
import { recordFigure } from "../series/figures.ts";
import { memberConfigs, Replica } from "./replicas.ts";

const { values: options } = parseArgs({
  options: {
    module: { type: "string", default: "" },
    bullmq: { type: "string" },
    redis: { type: "string", default: "redis-server" },
    workers: { type: "string", default: "64" },
    producers: { type: "string", default: "64" },
    rounds: { type: "string", default: "3" },
    seconds: { type: "string", default: "3" },
    directory: { type: "string", default: tmpdir() },
  },
});
const DRAIN_MS_MAX = 120_000;
const directory = mkdtempSync(join(options.directory, "holdfast-queue-"));
const third = (total: string, index: number): number => Math.floor((Number(total) + index) / 3);
const sum = (numbers: readonly number[]): number => numbers.reduce((a, b) => a + b, 0);

async function round(replicas: readonly Replica[], pids: readonly number[]): Promise<{ perSecond: number; cpuUs: number; text: string }> {
  const cpuMs = (): number => sum(pids.map((pid) => processorMs(pid)));
  const [beganMs, cpuBeforeMs] = [performance.now(), cpuMs()];
  const ms = Number(options.seconds) * 1000;
  const added = await Promise.all(
    replicas.map((one, at) => one.call("produce", { name: `${at}`, callers: third(options.producers, at), ms })),
  );
  const isDone = async (): Promise<boolean> =>
    sum(await Promise.all(replicas.map((one) => one.call("handledCount")))) >= sum(added) && (await replicas[0]?.call("unfinished")) === 0;
  while (!(await isDone()) && performance.now() - beganMs < DRAIN_MS_MAX) await sleep(10);
  const perSecond = (sum(added) * 1000) / (performance.now() - beganMs);
  const cpuUs = ((cpuMs() - cpuBeforeMs) * 1000) / sum(added);
  const handled = (await Promise.all(replicas.map((one) => one.call("takeHandled")))).flat();
  const distinct = new Set(handled).size;
  if (distinct !== sum(added)) throw new Error(`${sum(added)} jobs were added, and ${distinct} were handled`);
  const counts = `${distinct} jobs, 0 lost, ${handled.length - distinct} repeated`;
  return { perSecond, cpuUs, text: `${Math.round(perSecond)} jobs/s, ${Math.round(cpuUs)} us of CPU time per job (${counts})` };
}

/** Returns the median rate. The first round only warms up the JavaScript compiler. */
async function measure(
  name: string,
  start: (replica: Replica, index: number) => Promise<unknown>,
  ...otherPids: number[]
): Promise<number> {
  const replicas = [0, 1, 2].map(() => new Replica(options.module));
  try {
    await Promise.all(replicas.map(start));
    const rates: number[] = [];
    for (let index = 0; index <= Number(options.rounds); index += 1) {
      const { perSecond, cpuUs, text } = await round(replicas, [...replicas.map((one) => one.process.pid as number), ...otherPids]);
      console.log(`${name}, ${index === 0 ? "warm-up" : `round ${index}`}: ${text}`);
      if (index === 0) continue;
      rates.push(perSecond);
      recordFigure({ table: "Work queue", row: "jobs per second", column: name, value: perSecond });
      recordFigure({ table: "Work queue", row: "CPU time per job, µs", column: name, value: cpuUs });
    }
    return Math.round(rates.sort((a, b) => a - b)[rates.length >> 1] ?? 0);
  } finally {
    await Promise.all(replicas.map((one) => one.kill()));
  }
}

async function measureBullMq(project: string): Promise<number> {
  const port = await freePorts(1);
  const settings = { bind: "127.0.0.1", port, dir: directory, appendonly: "yes", appendfsync: "always", save: "" };
  const redis = spawn(
    options.redis,
    Object.entries(settings).flatMap(([name, value]) => [`--${name}`, String(value)]),
  );
  try {
    await once(redis.stdout, "data");
    redis.stdout.resume();
    const start = (replica: Replica, at: number) =>
      replica.call("workBullMq", { directory: project, port, concurrency: third(options.workers, at) });
    return await measure("BullMQ", start, redis.pid as number);
  } finally {
    if (redis.kill("SIGKILL")) await once(redis, "exit");
  }
}

try {
  const configs = await memberConfigs(directory);
  const holdfast = await measure("holdfast", async (replica, index) => {
    await replica.call("startMember", configs[index] ?? {});
    await replica.call("workHoldfast", third(options.workers, index));
  });
  const bullMq = options.bullmq === undefined ? undefined : await measureBullMq(resolve(options.bullmq));
  const comparison = bullMq === undefined ? "" : `, BullMQ ${bullMq} jobs/s, ratio ${(holdfast / bullMq).toFixed(2)}`;
  console.log(`median: holdfast ${holdfast} jobs/s${comparison}`);
} finally {
  rmSync(directory, { recursive: true, force: true });
}
