/** Faults that destroy no disk, in each mode. docs/operations/failover.md has their results. */
import assert from "node:assert/strict";
import { sleep } from "../../../support/waiting.ts";
import type { Deployment } from "./deployment.ts";
import type { Scenario } from "./scenarios.ts";

const OLD = [0, 1, 2];
/** The bound, and the time in which a response reaches its client. */
const LOSS_MS_MAX = 3500;

async function zoneCutOff(app: Deployment): Promise<void> {
  const alone = await app.aFollower();
  const zone = OLD.filter((at) => at !== alone);
  let span = [0, 0];
  const cutOff = async (): Promise<void> => {
    const fromMs = performance.now() - 1000;
    await app.machines.separate(zone, alone, "add");
    span = [fromMs, performance.now() + LOSS_MS_MAX];
    await sleep(50_000);
    await app.machines.separate(zone, alone, "delete");
  };
  await app.bucket.failDuring(cutOff, zone.map(app.machines.addressOf));
  const [fromMs = 0, toMs = 0] = span;
  for (const write of app.writes) write.mayBeLost = app.mode.failover && write.acknowledgedMs > fromMs && write.sentMs < toMs;
  if (!app.mode.failover) return;
  await app.untilOutput(OLD, "HOLDFAST_RECOVERED");
  await app.untilOutput(zone, "has writes that the cluster lacks");
}

/** The first replica to boot lacks the last second, and so does the backup. */
async function powerFailure(app: Deployment): Promise<void> {
  const first = await app.aFollower();
  const others = OLD.filter((at) => at !== first);
  await app.bucket.failDuring(async () => {
    await app.powerOff([first]);
    await sleep(1000);
    await app.powerOff(others);
  });
  await app.start([first]);
  await sleep(50_000);
  await app.start(others);
}

/** The former leader has written a record into its own directory. */
async function unshared(app: Deployment): Promise<void> {
  const alone = await app.leader();
  const others = OLD.filter((at) => at !== alone);
  await app.stop([alone]);
  await app.deploy([alone]);
  await sleep(7000);
  await app.machines.separate(others, alone, "add");
  const cutMs = performance.now();
  await sleep(50_000);
  assert(!app.writes.some(({ replica, sentMs }) => replica === alone && sentMs > cutMs), "the minority has served");
  await app.machines.separate(others, alone, "delete");
}

async function cleanStop(app: Deployment): Promise<void> {
  await app.stop(OLD);
  assert.equal((await app.bucket.record())?.isReleased === true, app.mode.failover, "the lease is not released");
  await app.start([3, 4, 5]);
}

const MODES = { auto: { failover: false }, pause: { failover: true }, promises: { failover: true, pauses: false } };

export const ORDINARY_FAULTS: Readonly<Record<string, Scenario>> = Object.fromEntries(
  Object.entries(MODES).flatMap(([name, mode]): [string, Scenario][] => [
    [`fault-zone-${name}`, { ...mode, generation: mode.failover ? 2 : 1, run: zoneCutOff }],
    [`fault-power-${name}`, { ...mode, generation: 1, run: powerFailure }],
    [`fault-unshared-${name}`, { ...mode, isUnshared: true, run: unshared }],
    [`fault-bucket-${name}`, { ...mode, generation: 1, run: (app) => app.bucket.failDuring(() => sleep(60_000)) }],
    [`fault-stop-${name}`, { ...mode, run: cleanStop }],
  ]),
);
