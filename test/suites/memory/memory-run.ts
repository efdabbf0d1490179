/**
 * `npm run suite -- memory [--mib 128] [--shape leases] [--mode embedded]`: fills a member until it
 * rejects requests, kills and restarts it, backs it up, deletes everything, compacts, and writes
 * again. Other shapes are concurrent loads. Its peak memory must stay within the limit throughout.
 * With `--cgroup DIR`, an empty memory cgroup, the kernel also enforces the limit.
 */

import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { inFlight } from "../../bench/in-flight.ts";
import { connect } from "../../support/etcd-contents.ts";
import { freePorts } from "../../support/free-ports.ts";
import { ProcessCluster } from "../../support/process-cluster.ts";
import { holdfastKind, peakAnonymousBytes, residentBytes } from "../../support/server-process.ts";
import { inCgroup, onSmallMachine } from "../../support/small-machine.ts";
import { eventually } from "../../support/waiting.ts";
import { LOADS } from "./memory-loads.ts";
import { PATIENT, SHAPES, type Shape } from "./memory-shapes.ts";

const MIB = 1024 ** 2;
/** Values are not kept in memory, so the quota ends those shapes, at this multiple of the memory. */
const QUOTA_FACTOR = 2;
const REQUESTS_PER_MIB_MAX = 10_000;
const NAMES = [...Object.keys(SHAPES), ...Object.keys(LOADS)];

const { values: options } = parseArgs({
  options: {
    server: { type: "string", default: "" },
    cgroup: { type: "string" },
    "skip-restarts": { type: "boolean", default: false },
    mib: { type: "string", default: "128" },
    shape: { type: "string", multiple: true, default: NAMES },
    mode: { type: "string", multiple: true, default: ["standalone", "embedded"] },
  },
});
const limitMiB = Number(options.mib);
const PROGRAMS: Readonly<Record<string, string>> = {
  standalone: options.server,
  embedded: fileURLToPath(new URL("embedding-program.mjs", import.meta.url)),
};

/** Returns the number of accepted requests. */
async function fill(url: string, shape: Shape): Promise<number> {
  await using client = connect(url);
  let accepted = 0;
  const filling = inFlight(limitMiB * REQUESTS_PER_MIB_MAX, shape.width, async (n) => {
    await shape.add(client, n);
    accepted += 1;
  });
  await assert.rejects(filling, /space exceeded|too many requests/);
  return accepted;
}

async function cycle(cluster: ProcessCluster, name: string, done: (step: string) => void): Promise<void> {
  const { first } = cluster;
  const restart = async (): Promise<void> => {
    if (options["skip-restarts"]) return;
    await cluster.kill(first);
    await cluster.start(first, PATIENT.timeoutMs);
  };
  await cluster.start(first, PATIENT.timeoutMs);
  const shape = SHAPES[name];
  if (shape === undefined) {
    await LOADS[name]?.(first.spec.clientUrl);
    return done("load");
  }
  done(`fill (${await fill(first.spec.clientUrl, shape)} requests)`);
  await restart();
  done("restart");
  await using client = connect(first.spec.clientUrl);
  for await (const piece of client.maintenance.snapshot(PATIENT)) assert(piece.length > 0);
  done("backup");
  const watcher = client.raw().watch("", { prefix: true, previous: true });
  await watcher.ready;
  const { deleted } = await client.delete("", { prefix: true, ...PATIENT });
  if (deleted > 0) assert.equal((await watcher.next()).value?.events.length, deleted);
  await watcher.return();
  await shape.clear?.(client);
  done("delete");
  await restart();
  await client.compact(await client.revision(PATIENT), { physical: true, ...PATIENT });
  done("restart and compact");
  const write = async (): Promise<unknown> => {
    for (const alarm of await client.maintenance.alarms()) await client.maintenance.disarm(alarm);
    return client.put("again", "v");
  };
  await eventually("writes resume", write, 60_000);
  assert.equal(await client.count("", { prefix: true }), 1);
  done("write");
}

async function passes(mode: string, name: string): Promise<boolean> {
  const program = PROGRAMS[mode];
  assert(program !== undefined && NAMES.includes(name), `the modes are ${Object.keys(PROGRAMS)}, and the shapes ${NAMES}`);
  const flags = ["--quota-backend-bytes", String(QUOTA_FACTOR * limitMiB * MIB)];
  const unlimited = holdfastKind(program);
  const kind = options.cgroup === undefined ? onSmallMachine(unlimited, limitMiB) : inCgroup(unlimited, limitMiB, options.cgroup);
  await using cluster = new ProcessCluster({ kind, portBase: await freePorts(2), flags });
  const steps: string[] = [];
  let isRight = true;
  let withFilesMiB = 0;
  await cycle(cluster, name, (step) => {
    const pid = cluster.first.process?.pid ?? 0;
    const peakMiB = Math.ceil(peakAnonymousBytes(pid) / MIB);
    withFilesMiB = Math.max(withFilesMiB, Math.ceil(residentBytes(pid, "VmHWM") / MIB));
    steps.push(`${step} ${peakMiB}`);
    isRight &&= peakMiB > 0 && peakMiB <= limitMiB;
  }).catch((error: unknown) => {
    steps.push(`${error}\n${cluster.output(cluster.first).slice(-1000)}`);
    isRight = false;
  });
  console.log(`${isRight ? "ok" : "FAILED"} ${mode} ${name}, peak MiB: ${steps.join(", ")}; ${withFilesMiB} with program files`);
  return isRight;
}

// Only an exit ends the members too.
process.on("SIGTERM", () => process.exit(1));

console.log(`Node ${process.version}, client threads of a standalone member: ${process.env.ETCD_THREADS ?? 0}`);
const counts = { passed: 0, failed: 0 };
for (const mode of options.mode) for (const name of options.shape) counts[(await passes(mode, name)) ? "passed" : "failed"] += 1;
console.log(`${counts.passed} passed, ${counts.failed} failed`);
process.exitCode = counts.failed === 0 ? 0 : 1;
