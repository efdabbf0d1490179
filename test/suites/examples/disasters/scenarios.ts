/** The scenarios of `npm run suite -- disasters`. Each begins with replicas 0, 1 and 2. */

import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../../../support/built.ts";
import { sleep } from "../../../support/waiting.ts";
import { type Deployment, type Mode, until } from "./deployment.ts";
import { ORDINARY_FAULTS } from "./ordinary-faults.ts";

export interface Scenario extends Mode {
  /** The first replicas run the newest release. */
  readonly needsRelease?: boolean;
  /** The generation at the end, 2 by default. */
  readonly generation?: number;
  run(app: Deployment, released: string): Promise<void>;
}

const OLD = [0, 1, 2];
const NEW = [3, 4, 5];

/** The bucket fails first, so that only the survivor has the last writes. */
async function twoOfThree(app: Deployment): Promise<void> {
  await app.bucket.failDuring(() => app.untilServing(OLD).then(() => app.crash([0, 1], [2])));
  await app.start([3, 4]);
}

async function oneOfTwo(app: Deployment): Promise<void> {
  await app.stop([2]);
  await app.untilRecorded({ size: 2 });
  await app.crash([0], [1]);
  await app.start([3]);
}

/** The last machine dies after the first replacements have found it. */
async function oneAfterAnother(app: Deployment): Promise<void> {
  await app.crash([0], [1, 2]);
  await app.untilServing([1, 2]);
  await app.crash([1], [2]);
  await app.start([3, 4]);
  for (const at of [3, 4]) await until(`app-${at} waits`, () => /quorum|not confirmed/.test(app.replica(at).child.output()));
  await app.crash([2], []);
  await app.start([5]);
  await app.recover(5);
}

async function deadAddress(app: Deployment): Promise<void> {
  await app.crash(OLD, [], 1);
  await app.start(NEW);
  await app.recover(3);
}

/** Without a handler, SIGTERM has the effect of SIGKILL. */
async function noSignalHandler(app: Deployment): Promise<void> {
  await app.deploy(NEW);
  await app.crash(OLD, NEW);
}

/** A release has replaced two replicas when it crashes. The rollback gets empty disks. */
async function badRelease(app: Deployment): Promise<void> {
  for (const at of [0, 1]) await app.deploy([at + 3]).then(() => app.stop([at]));
  await app.untilRecorded({ size: 3, failover: true });
  await app.crash([3], [2, 4]);
  await app.crash([4], [2]);
  await app.start([5, 6]);
}

async function oldVolumes(app: Deployment): Promise<void> {
  await app.crash(OLD, []);
  await app.start(NEW);
  await app.recover(3);
  await app.check("restored");
  await app.deploy(OLD);
  for (const at of OLD) assert.match(readdirSync(join(app.dataOf(at), "member")).join(), /kept-/, `app-${at} has deleted its old data`);
}

/** Staging also runs while production is down, and sees the stale heartbeat first. */
async function staging(app: Deployment): Promise<void> {
  const numbers = [10, 11, 12];
  await app.start(numbers, ROOT, "staging");
  await until("staging waits", () => numbers.some((at) => app.replica(at).child.output().includes("belongs to another service")));
  await app.crash(OLD, []);
  await app.start(NEW);
  await app.recover(3);
  await app.untilServing(NEW);
  await app.stop(numbers);
  const hasData = (at: number): boolean =>
    readdirSync(app.dataOf(at), { recursive: true, withFileTypes: true }).some(
      (entry) => entry.isFile() && readFileSync(join(entry.parentPath, entry.name)).includes("flags/"),
    );
  assert.deepEqual([...OLD, ...numbers].filter(hasData), OLD, "the data is not on production's disks alone");
  assert(!app.writes.some(({ replica }) => numbers.includes(replica)), "staging has acknowledged a write");
}

/** The last replica waits for the bucket, so the stop is clean and needs no command. */
async function bucketOutage(app: Deployment): Promise<void> {
  const served = app.untilServing(OLD).then(() => sleep(2000));
  await Promise.all([app.bucket.failDuring(() => served.then(() => sleep(10_000))), served.then(() => app.stop(OLD))]);
  await app.start(NEW);
}

/** From a release and back to it, on volumes, with a failover after each deploy. */
async function roundTrip(app: Deployment, released: string, releasePauses = true): Promise<void> {
  for (const at of OLD) await app.stop([at]).then(() => app.deploy([at]));
  await until("all are listed", async () => (await app.bucket.record())?.inSync?.length === 3);
  await app.check("upgraded");
  await twoOfThree(app);
  await app.check("failed over");
  for (const at of [2, 3, 4]) await app.stop([at]).then(() => app.deploy([at], released));
  await app.untilRecorded({ size: 3, failover: releasePauses });
  await app.check("rolled back");
  await app.crash([2, 3], [4]);
  await app.start([5, 6], released);
}

export const SCENARIOS: Readonly<Record<string, Scenario>> = {
  "two-of-three": { failover: true, run: twoOfThree },
  "one-of-two": { failover: true, run: oneOfTwo },
  "one-after-another": { failover: false, run: oneAfterAnother },
  "dead-address": { failover: false, run: deadAddress },
  "no-signal-handler": { failover: true, run: noSignalHandler },
  "bad-release": { failover: true, run: badRelease },
  "old-volumes": { failover: false, run: oldVolumes },
  staging: { failover: false, run: staging },
  "bucket-outage": { failover: false, run: bucketOutage },
  "scale-up": { failover: false, generation: 1, run: (app) => app.start([3, 4, 5, 6, 7, 8, 9, 10, 11]) },
  "round-trip-pause": { failover: true, needsRelease: true, generation: 3, run: roundTrip },
  "round-trip-promises": {
    failover: true,
    pauses: false,
    needsRelease: true,
    generation: 3,
    run: (app, released) => roundTrip(app, released, false),
  },
  ...ORDINARY_FAULTS,
};
