/** `scenario-run NAME DIRECTORY` runs the steps, in the namespaces that main.ts makes. */
import assert from "node:assert/strict";
import { sleep } from "../../support/waiting.ts";
import { namedMachines } from "../examples/machines.ts";
import { checkCollection } from "./checks/collection.ts";
import { checkCounter } from "./checks/counter.ts";
import { checkJobs } from "./checks/jobs.ts";
import { checkLimit } from "./checks/limit.ts";
import { checkReplicas } from "./checks/replicas.ts";
import { checkWatches } from "./checks/watches.ts";
import { compact, provokeCompaction } from "./compactions.ts";
import { LIMITED } from "./data.ts";
import { type Call, type Outcome, withOutcome } from "./journal.ts";
import { writeProject } from "./project.ts";
import { pageAt, Service } from "./service.ts";
import { until } from "./until.ts";

const LIMIT_MS = 600_000;
/** Longer than a call's timeout, a worker's lease and the silence that a watch tolerates. */
const SHORT_QUIET_MS = 20_000;
/** Also longer than the timers that run once a minute. */
const LONG_QUIET_MS = 65_000;
const LIMIT_STEP_KEYS = 40;

setTimeout(() => assert.fail("the suite has not finished within ten minutes"), LIMIT_MS);
const [, directory = ""] = process.argv.slice(2);
await writeProject(directory);
const service = new Service(await namedMachines(directory), directory);

const note = (text: string): void => console.log(`${Math.round(performance.now() / 1000)} s, ${text}`);
const progress = (): Promise<unknown> => Promise.all(service.running.map((participant) => participant.untilProgress()));
const report = (): Promise<string> => pageAt(service.replicas[0]?.url ?? "");

function callsWith(...outcomes: readonly Outcome[]): Call[] {
  return service.participants.flatMap(({ journal }) => withOutcome(journal.calls(), ...outcomes));
}

let keysMax = 0;

/** Runs the load during and after `fault`, then all checks. Without a fault, no call may fail. */
async function step(name: string, fault?: () => Promise<void>): Promise<void> {
  const earlier = new Set(callsWith("rejected", "uncertain").map(({ id }) => id));
  keysMax += LIMIT_STEP_KEYS;
  await service.client.maintenance.setLimit(LIMITED, { keys: keysMax });
  for (const participant of service.running) participant.resume();
  await fault?.();
  const earlierReport = await report();
  await progress();
  await Promise.all(service.running.map((participant) => participant.pause()));
  const failed = callsWith("rejected", "uncertain").filter(({ id }) => !earlier.has(id));
  for (const { kind, id, outcome, error = "its process was killed" } of failed) note(`${kind} ${id} is ${outcome}: ${error}`);
  assert(fault !== undefined || failed.length === 0, `${name}: ${failed.length} calls have failed without a fault`);

  await service.client.put(`rare/${name}`, "");
  const results: string[] = [];
  for (const check of [checkWatches, checkJobs, checkCounter, checkCollection, checkReplicas]) results.push(await check(service));
  results.push(await checkLimit(service, keysMax));
  await until("the guide's cron job has run again", async () => (await report()) !== earlierReport);
  note(`${name}: ${results.join(", ")}`);
}

/** As the manual says for replicas without volumes: a new one starts before an old one stops. */
async function deploy(): Promise<void> {
  for (const old of service.replicas) {
    (await service.start(old.at + 3)).process.resume();
    await service.remove(old, "stop");
    note(`app-${old.at + 3} has replaced app-${old.at}`);
  }
}

async function loseDisk(): Promise<void> {
  await progress();
  const leader = await service.leader();
  await service.remove(leader, "kill");
  note(`the leader app-${leader.at} has lost its disk`);
  (await service.start(leader.at, `app-${leader.at}-empty`)).process.resume();
  note(`app-${leader.at} has joined again`);
}

await service.create();
const networkClient = await service.startNetworkClient();
await service.client.put("quiet/first", "");
// The collection stays far below its limit, which must therefore reject none of its writes.
await service.client.maintenance.setLimit("users/", { keys: 1000, bytes: 10_000_000 });
await step("first load");

await provokeCompaction(service.client);
note("the leader has compacted the history");
await sleep(LONG_QUIET_MS);
await step("load after a quiet period");
await step("rolling deploy", deploy);

// A watch may fail if it reconnects before it has heard of the compacted revisions. The quiet
// period gives it that time.
const { revision } = await service.client.put("rare/before the compaction", "");
await sleep(SHORT_QUIET_MS);
await compact(service.client, revision);
await step("lost disk", loseDisk);

await service.client.put("quiet/last", "");
await step("last load");
assert.notDeepEqual(callsWith("duplicate"), [], "the unique index has rejected no write");
await networkClient.stop();
for (const replica of service.replicas) await service.remove(replica, "stop");
for (const participant of service.participants)
  if (participant.output() !== "") note(`${participant.journal.name} printed:\n${participant.output()}`);
process.exit(0);
