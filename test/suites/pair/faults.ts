/** The faults of a pair. Each lasts until `meanwhile` has finished, and is then repaired. */
import assert from "node:assert/strict";
import { sleep } from "../../support/waiting.ts";
import { until } from "../examples/disasters/deployment.ts";
import type { Host, Pair } from "./pair.ts";

export type Fault = (pair: Pair, lost: Host, meanwhile: (survivor: Host) => Promise<unknown>) => Promise<void>;

/** The kernel resets the connections. */
const kill: Fault = async (pair, lost, meanwhile) => {
  await lost.process?.kill();
  await meanwhile(pair.otherThan(lost));
  pair.start(lost);
};

/** The connections only go silent. */
const powerOff: Fault = async (pair, lost, meanwhile) => {
  lost.process?.signal("SIGSTOP");
  await pair.link("down");
  await kill(pair, lost, (survivor) => meanwhile(survivor).then(() => pair.link("up")));
};

const freeze: Fault = async (pair, lost, meanwhile) => {
  lost.process?.signal("SIGSTOP");
  await meanwhile(pair.otherThan(lost));
  lost.process?.signal("SIGCONT");
};

/** The bucket decides which side continues. */
const cutLink: Fault = async (pair, _, meanwhile) => {
  await pair.link("down");
  const survivor = await until("one side serves", () => Promise.any(pair.list.map((host) => pair.read(host).then(() => host))));
  await meanwhile(survivor);
  await assert.rejects(pair.read(pair.otherThan(survivor)), "both sides serve");
  await pair.link("up");
};

export const stop: Fault = async (pair, lost, meanwhile) => {
  assert(await lost.process?.stop(), `${lost.name} has not stopped gracefully`);
  await meanwhile(pair.otherThan(lost));
  pair.start(lost);
};

/** Each ends in a takeover. */
export const LOSSES: Readonly<Record<string, Fault>> = { kill, "power off": powerOff, freeze, "cut link": cutLink };

/** Shorter than the lease, so the pair keeps serving. */
export const bucketOutage: Fault = (pair, lost, meanwhile) =>
  pair.bucket.failDuring(async () => {
    await sleep(8000);
    await meanwhile(lost);
  });

/** Nothing is served until the bucket returns. */
export const machineAndBucket: Fault = async (pair, lost, meanwhile) => {
  await pair.bucket.failDuring(async () => {
    await lost.process?.kill();
    await sleep(6000);
    await assert.rejects(pair.read(pair.otherThan(lost)), "a replica has taken over without the bucket");
  });
  await meanwhile(pair.otherThan(lost));
  pair.start(lost);
};

/** The outdated machine returns first, and waits for the survivor. */
export const survivorLostToo: Fault = async (pair, outdated, meanwhile) => {
  const survivor = pair.otherThan(outdated);
  await outdated.process?.kill();
  await meanwhile(survivor);
  await survivor.process?.kill();
  pair.start(outdated);
  await outdated.process?.prints("may have continued alone", 120_000);
  await assert.rejects(pair.read(outdated), "the outdated replica serves");
  pair.start(survivor);
};
