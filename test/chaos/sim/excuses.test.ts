import { describe, expect, it } from "vitest";
import { InvariantError } from "../../../src/base/assert.ts";
import type { Message } from "../../../src/raft/index.ts";
import type { WalContents } from "../../../src/storage/wal/index.ts";
import { DiskError } from "../../support/model-disk.ts";
import { isExplainedByDisk } from "./excuses.ts";
import type { Machine } from "./machine.ts";
import { makePlan } from "./plan.ts";
import { type RunReport, runPlan } from "./run.ts";
import type { World } from "./world.ts";

type Step = (world: World) => void;

const PLAN = { ...makePlan(1, { members: 1, durationMs: 2000, etcd: 0, rate: 0, operator: "none", faults: [] }), clients: [] };
const FORMER_LOG = { hardState: { term: 9 }, entries: [{ index: 9, term: 9 }] } as unknown as WalContents;
const [ROLLED_BACK, INTACT] = [1n, 2n];

/** Takes the steps in one event, as soon as the member runs. */
function run(...steps: Step[]): Promise<RunReport> {
  const interfere = async (world: World): Promise<void> => {
    await world.until(() => world.machines[0]?.server !== undefined, 10_000);
    for (const step of steps) step(world);
  };
  return runPlan(PLAN, { onBegin: (world) => void interfere(world) });
}

function vote(from: bigint, to: bigint): Message {
  return { type: "vote-response", from, to, term: 8, granted: true, pre: false } as Message;
}

function sendAfterRollback(message: Message): Step {
  return ({ machines, recovery }) => {
    const machine = machines[0] as Machine;
    recovery.lost(machine, "roll-back", FORMER_LOG);
    recovery.sent(message, machine, machine);
  };
}

function voteTwice(member: bigint): Step {
  return ({ oracle }) => {
    for (const candidate of [3n, 4n]) oracle.sent(vote(member, candidate), undefined);
  };
}

const breakPromise = sendAfterRollback(vote(ROLLED_BACK, 3n));

describe("a promise that a rolled-back member broke", () => {
  it("excuses its second vote", async () => {
    const { violation, excused } = await run(breakPromise, voteTwice(ROLLED_BACK));
    expect(violation).toBeUndefined();
    expect(excused).toContain("I1");
  });

  it("does not excuse the second vote of another member", async () => {
    expect((await run(breakPromise, voteTwice(INTACT))).violation?.check).toBe("I1");
  });

  it("does not excuse an earlier violation", async () => {
    expect((await run(voteTwice(ROLLED_BACK), breakPromise)).violation?.check).toBe("I1");
  });

  it.each(["lock", "assertion", "stopped", "J8", "J11", "L2"])("does not excuse an unrelated violation of %s", async (check) => {
    const report = await run(breakPromise, (world) => world.violate(check, "unrelated"));
    expect(report).toMatchObject({ violation: { check }, excused: undefined });
  });

  it("excuses a stale read only if the member followed a deposed leader", async () => {
    const readStale: Step = (world) => world.violate("K3", "range of client 0 at 5 shows revision 2");
    const follow = sendAfterRollback({ type: "heartbeat-response", from: ROLLED_BACK, to: 3n, term: 8 } as Message);
    expect((await run(follow, readStale)).violation).toBeUndefined();
    expect((await run(breakPromise, readStale)).violation?.check).toBe("K3");
  });

  it("does not hide an unhandled rejection in the last event", async () => {
    const { violation } = await run(breakPromise, voteTwice(ROLLED_BACK), () => void Promise.reject(new Error("a bug")));
    expect(violation?.check).toBe("unhandled-rejection");
  });
});

describe("a rollback to another history identity", () => {
  const stop: Step = (world) => world.violate("stopped", "m2 ended by itself: history mismatch: 2 of 3 voters have another history");
  const rollBack =
    (identitiesLost: number, to: string): Step =>
    ({ machines, recovery }) => {
      const machine = machines[0] as Machine;
      machine.identitiesLost = identitiesLost;
      recovery.rolledBackOrigin(machine, "new", to);
    };

  it("excuses the stop of a minority, if every member had lost its identity file", async () => {
    expect((await run(rollBack(1, "old"), stop)).excused).toContain("replaced history identity");
  });

  it("excuses nothing otherwise", async () => {
    expect((await run(rollBack(0, "old"), stop)).violation?.check).toBe("stopped");
    expect((await run(rollBack(1, "new"), stop)).violation?.check).toBe("stopped");
    expect((await run(rollBack(1, "old"), (world) => world.violate("stopped", "unrelated"))).violation?.check).toBe("stopped");
  });
});

it.each([
  ["an I/O error", new DiskError("EIO", "fsync"), false, true],
  ["a broken invariant on damaged data", new InvariantError("a gap"), true, true],
  ["no broken invariant on intact data", new InvariantError("a gap"), false, false],
  ["no programming error", new Error("stopped", { cause: new TypeError("not a function") }), true, false],
])("a disk fault explains %s", (_name, error, isDamaged, isExplained) => {
  expect(isExplainedByDisk(error, isDamaged)).toBe(isExplained);
});
