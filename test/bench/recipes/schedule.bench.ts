/**
 * `npm run bench -- schedule`: the time from `kill -9` of a replica until a new run starts. Three
 * processes each embed a member and schedule a job for every second, with default options. The
 * victim is the Raft leader, in the middle of a run of its own, which is the worst case.
 */
import { EventEmitter, on } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import type { EtcdConfig } from "../../../src/index.ts";
import { memberConfigs, Replica } from "./replicas.ts";

const { values: options } = parseArgs({ options: { module: { type: "string", default: "" }, kills: { type: "string", default: "5" } } });
const WAIT_MS_MAX = 60_000;

interface Run {
  readonly index: number;
  readonly attempt: number;
  readonly startedAt: number;
}

const directory = mkdtempSync(join(tmpdir(), "holdfast-schedule-"));
const configs = await memberConfigs(directory);
const replicas: Replica[] = [];
const runs = new EventEmitter();

async function start(config: EtcdConfig, index: number): Promise<void> {
  const replica = new Replica(options.module);
  replicas[index] = replica;
  replica.process.on("message", ({ run }: { run?: object }) => run !== undefined && runs.emit("run", { ...run, index }));
  await replica.call("startMember", config);
  await replica.call("schedule");
}

async function nextRun(matches: (run: Run) => Promise<boolean | undefined> | boolean): Promise<Run> {
  for await (const [run] of on(runs, "run", { signal: AbortSignal.timeout(WAIT_MS_MAX) })) if (await matches(run)) return run;
  throw new Error("the runs have ended");
}

try {
  await Promise.all(configs.map(start));
  const gapsMs: number[] = [];
  for (let kill = 1; kill <= Number(options.kills); kill += 1) {
    const { index } = await nextRun(async (run) => run.attempt === 1 && (await replicas[run.index]?.call("isLeader")));
    const killedAt = Date.now();
    const [next] = await Promise.all([nextRun((run) => run.attempt === 1 && run.startedAt > killedAt), replicas[index]?.kill()]);
    gapsMs.push(next.startedAt - killedAt);
    console.log(`kill ${kill}: the next run started after ${gapsMs.at(-1)} ms`);
    await start(configs[index] ?? {}, index);
  }
  console.log(`longest: ${Math.max(...gapsMs)} ms`);
} finally {
  await Promise.all(replicas.map((one) => one.kill()));
  rmSync(directory, { recursive: true, force: true });
}
