/** The scenarios of `npm run suite -- rollouts`. */

import { randomUUID } from "node:crypto";
import { ROOT } from "../../../support/built.ts";
import type { Fleet } from "./fleet.ts";
import { note } from "./load.ts";
import { joinCommand, type Program, service } from "./programs.ts";

export interface Scenario {
  readonly program: Program;
  readonly needsRelease?: boolean;
  /** `released` is a built checkout of the newest release. */
  run(fleet: Fleet, released: string): Promise<void>;
}

/** Replaces the replicas `old` by replicas of that checkout. */
type Rollout = (fleet: Fleet, checkout: string, old: readonly number[]) => Promise<void>;

/** Longer than a start, so that several old replicas drain concurrently. */
const SLOW_DRAIN_MS = 6000;

const surge =
  (drainMs: number): Rollout =>
  async (fleet, checkout, old) => {
    const stopping: Promise<void>[] = [];
    for (const at of old) {
      await fleet.add(checkout);
      stopping.push(fleet.stop(at, "delete", drainMs));
    }
    await Promise.all(stopping);
  };

const blueGreen: Rollout = async (fleet, checkout, old) => {
  await fleet.add(checkout, old.length);
  await Promise.all(old.map((at) => fleet.stop(at, "delete")));
};

const stopFirst: Rollout = async (fleet, checkout, old) => {
  for (const at of old) {
    await fleet.stop(at, "delete");
    await fleet.add(checkout);
  }
};

const inPlace =
  (disk: "keep" | "delete"): Rollout =>
  async (fleet, checkout, old) => {
    for (const at of old) {
      await fleet.stop(at, disk);
      await fleet.start(checkout, at);
    }
  };

const ROLLOUTS = Object.entries({ surge: surge(0), "blue-green": blueGreen, "stop first": stopFirst, "slow drain": surge(SLOW_DRAIN_MS) });
/** The deploys in between follow each other without time to recover. */
const CHECK_EVERY = 3;
const VOTERS_MAX = 7;

const toleranceOf = (replicas: number): number => Math.floor((Math.min(replicas, VOTERS_MAX) - 1) / 2);

function deploys(count: number, sizes: readonly number[]): Scenario {
  async function run(fleet: Fleet): Promise<void> {
    await fleet.add(ROOT, 3);
    for (let done = 0; done < count; done += 1) {
      const [name, rollout] = ROLLOUTS[done % ROLLOUTS.length] as [string, Rollout];
      await rollout(fleet, ROOT, fleet.ready);
      note(`deploy ${done + 1} (${name})`);
      if ((done + 1) % CHECK_EVERY === 0) await fleet.check("deployed", 1);
    }
    for (const size of sizes) {
      await fleet.add(ROOT, Math.max(0, size - fleet.ready.length));
      // The oldest replicas stop, because they have the votes.
      await Promise.all(fleet.ready.slice(0, -size).map((at) => fleet.stop(at, "delete")));
      await fleet.check(`scaled to ${size}`, toleranceOf(size));
    }
  }
  return { program: service("dns"), run };
}

interface UpgradeOptions {
  readonly replicas?: number;
  readonly hasAuthentication?: boolean;
}

/** An upgrade and its rollback, then an upgrade that is rolled back midway. */
function upgrade(program: Program, rollout: Rollout, { replicas = 3, hasAuthentication }: UpgradeOptions = {}): Scenario {
  async function run(fleet: Fleet, released: string): Promise<void> {
    const check = (step: string): Promise<void> => fleet.check(step, toleranceOf(replicas));
    await fleet.add(released, replicas);
    await check("the release runs");
    if (hasAuthentication === true) await fleet.enableAuthentication();
    for (const count of [replicas, replicas - 1]) {
      const untouched = fleet.ready.slice(count);
      const others = (): number[] => fleet.ready.filter((at) => !untouched.includes(at));
      await rollout(fleet, ROOT, others());
      await check(`upgraded ${count} of ${replicas}`);
      await rollout(fleet, released, others());
      await check("rolled back");
    }
    await fleet.surviveFailures(toleranceOf(replicas));
  }
  return { program, needsRelease: true, run };
}

/** From plaintext to a secret, and on to another one. */
function securing(program: Program, rollout: Rollout): Scenario {
  const [first, second] = [randomUUID(), randomUUID()];
  const deploys = [
    { CLUSTER_SECRET: first, ALLOW_PLAINTEXT: "all" },
    { CLUSTER_SECRET: first },
    { CLUSTER_SECRET: `${first},${second}` },
    { CLUSTER_SECRET: second },
  ];
  async function run(fleet: Fleet): Promise<void> {
    await fleet.add(ROOT, 3);
    for (const [at, environment] of deploys.entries()) {
      fleet.environment = environment;
      await rollout(fleet, ROOT, fleet.ready);
      await fleet.check(`deploy ${at + 1}`, 1);
    }
    await fleet.checkRejected(undefined);
    await fleet.checkRejected([first]);
  }
  return { program, run };
}

export const SCENARIOS: Readonly<Record<string, Scenario>> = {
  short: deploys(3, [5, 2, 3]),
  rolling: deploys(30, []),
  scaling: deploys(0, [12, 2, 3]),
  "secret-surge": securing(service("dns"), surge(0)),
  "secret-volumes": securing(service(3), inPlace("keep")),
  "secret-empty-disks": securing(service(3), inPlace("delete")),
  "upgrade-surge": upgrade(service("dns"), surge(SLOW_DRAIN_MS)),
  "upgrade-stop-first": upgrade(service("dns"), stopFirst),
  "upgrade-blue-green": upgrade(service("dns"), blueGreen),
  "upgrade-five": upgrade(service("dns"), surge(0), { replicas: 5 }),
  "upgrade-volumes": upgrade(service(5), inPlace("keep"), { replicas: 5 }),
  "upgrade-join-volumes": upgrade(joinCommand(), inPlace("keep")),
  "upgrade-join-autopilot": upgrade(joinCommand("--autopilot"), inPlace("delete")),
  "upgrade-join-authentication": upgrade(joinCommand(), inPlace("delete"), { hasAuthentication: true }),
};
