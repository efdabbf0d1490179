/**
 * A few seeds of the simulator, its determinism, and every plan that ever failed. The long hunt is
 * `npm run sim`.
 */
import { execFileSync } from "node:child_process";
import { describe, expect, it } from "vitest";
import { IS_FULL, seeds } from "../../support/amounts.ts";
import { programOf } from "../../support/built.ts";
import { importFaulty } from "../../support/faulty-code.ts";
import { makePlan, type PlanOptions } from "./plan.ts";
import { readRegression, regressionNames } from "./regressions.ts";

// A bundle runs several times faster than the modules that vitest loads.
const { runPlan } = await importFaulty<typeof import("./run.ts")>([], "test/chaos/sim/run.ts");

/** Some seconds are enough on a machine that has nothing else to do. */
const PATIENCE_MS = 180_000;

describe("the simulator", () => {
  it.each(IS_FULL ? [3, 4, 5, 6] : [3])("seed %i passes all checks", { timeout: PATIENCE_MS }, async (seed) => {
    const plan = makePlan(seed, { durationMs: 6000 });
    // The hunt looks longer whether it stays calm.
    const report = await runPlan({ ...plan, liveness: { ...plan.liveness, calmTimeouts: 10 } }, { verify: true });
    expect(report.violation).toBeUndefined();
    expect(report.answered).toBeGreaterThan(5);
    // Once, and again when more has been written, unless a rollback has suspended that check.
    const isRolledBack = plan.faults.some(({ kind }) => kind === "roll-back");
    expect(report.checks.durability).toBeGreaterThan(isRolledBack ? 0 : 1);
  });

  it("repeats a seed exactly, also in another process", { timeout: PATIENCE_MS }, async () => {
    const seed = 11;
    const plan = makePlan(seed, { members: 3, durationMs: 6000 });
    const first = await runPlan(plan);
    expect(await runPlan(plan)).toEqual(first);
    const program = await programOf("test/chaos/sim/main.ts");
    const words = ["--seed", String(seed), "--members", "3", "--minutes", "0.1", "--quiet"];
    const elsewhere = execFileSync(process.execPath, [program.path, ...words], { encoding: "utf8" });
    expect(elsewhere).toContain(`trace hash ${first.hash}`);
  });

  it("does not do the same with another seed", { timeout: PATIENCE_MS }, async () => {
    const [a, b] = [await runPlan(makePlan(1, { durationMs: 500 })), await runPlan(makePlan(2, { durationMs: 500 }))];
    expect(a.hash).not.toBe(b.hash);
  });
});

it("a snapshot that finds no disk space at its receiver causes no other failure", { timeout: PATIENCE_MS }, async () => {
  const plan = makePlan(5, {
    members: 3,
    durationMs: 20_000,
    faults: ["partition", "copy-fills-disk"],
    faultsEveryMs: 2500,
    operator: "maintenance",
    settings: { snapshotCount: 5, snapshotCatchUpEntries: 0 },
  });
  const faults = plan.faults.map((fault) => (fault.kind === "copy-fills-disk" ? { ...fault, everything: false } : fault));
  let refusals = 0;
  const count = (_atMs: number, _who: string, what: string): void => {
    if (what.includes("not enough disk space for a snapshot")) refusals += 1;
  };
  const { violation } = await runPlan({ ...plan, faults }, { trace: count });
  expect(violation?.message).toBeUndefined();
  expect(refusals).toBeGreaterThan(0);
});

it("clients that contend for one key are queued, and their results are linearizable", {
  timeout: PATIENCE_MS,
}, async () => {
  const settings = { catchUpRevisionsMax: 1000, watchStreamBytesMax: 1_000_000 };
  const plan = makePlan(6, { members: 3, counters: 12, durationMs: 2000, rate: 0, settings });
  const { violation, checks } = await runPlan({ ...plan, liveness: { ...plan.liveness, calmTimeouts: 3 } });
  expect(violation?.message).toBeUndefined();
  expect(checks.unlogged).toBeGreaterThan(0);
});

it("a member with etcd's peer protocol takes part, and receives snapshots in etcd's format", { timeout: PATIENCE_MS }, async () => {
  const settings = { snapshotCount: 5, snapshotCatchUpEntries: 0 };
  const plan = makePlan(7, { members: 3, etcd: 1, durationMs: 6000, faults: ["partition", "crash"], faultsEveryMs: 1500, settings });
  let states = 0;
  const count = (_atMs: number, _who: string, what: string): void => {
    if (what.includes("sent database snapshot")) states += 1;
  };
  const { violation } = await runPlan({ ...plan, liveness: { ...plan.liveness, calmTimeouts: 10 } }, { trace: count });
  expect(violation?.message).toBeUndefined();
  expect(states).toBeGreaterThan(0);
});

it("C8: a migration from etcd is finished during crashes and leader changes", { timeout: PATIENCE_MS }, async () => {
  const plan = makePlan(1, { members: 3, etcd: 2, migrates: true, durationMs: 10_000, faults: [], operator: "leaders", trial: "none" });
  const { violation, faults } = await runPlan({ ...plan, liveness: { ...plan.liveness, calmTimeouts: 3 } });
  expect(violation?.message).toBeUndefined();
  expect(faults["end of etcd's rules"]).toBe(1);
});

describe("a plan that names a fault has it, and the members survive it", () => {
  const QUIET: PlanOptions = { members: 3, durationMs: 2000, etcd: 0, rate: 0, operator: "none", faults: [] };
  const cases: readonly (readonly [string, PlanOptions])[] = [
    ["trial hung-disk", { trial: "hung-disk" }],
    ["trial all-disks-slow", { trial: "all-disks-slow" }],
    ["trial pause", { trial: "pause", members: 1 }],
    ["trial leaders-busy", { trial: "leaders-busy", members: 1 }],
    ["trial leaders-slow", { trial: "leaders-slow" }],
    ["trial leaders-move", { trial: "leaders-move" }],
    ["trial leaders-restart", { trial: "leaders-restart", members: 1 }],
    ["trial voter-rolled-back", { trial: "voter-rolled-back" }],
    ["trial majority-wiped", { trial: "majority-wiped" }],
    ["slow-reads", { faults: ["slow-reads"], members: 3, durationMs: 20_000 }],
    ["slow-apply", { faults: ["slow-apply"], members: 1, operator: "resize", durationMs: 20_000 }],
    ["wipe", { faults: ["wipe"], join: true, durationMs: 40_000 }],
    ...(["roll-back", "restore", "lose-log", "wipe", "clone", "lose-identity"] as const).map(
      (fault) => [fault, { faults: [fault], noClientUrls: true, durationMs: 30_000 }] as const,
    ),
  ];
  it.each(cases)("%s %j", { timeout: PATIENCE_MS }, async (fault, options) => {
    const plan = makePlan(3, { ...QUIET, ...options });
    const { violation, faults } = await runPlan({ ...plan, liveness: { ...plan.liveness, calmTimeouts: 3 } });
    expect(violation?.message).toBeUndefined();
    expect(faults[fault]).toBeGreaterThan(0);
  });
});

describe("autopilot keeps a cluster whole without an operator", () => {
  it("replaces a voter that dies", { timeout: PATIENCE_MS }, async () => {
    const plan = makePlan(1, { members: 3, durationMs: 60_000, autopilot: { episodes: ["one-dies"] } });
    const autopilot = { standbys: 1, deadAfterMs: 30_000, minVoters: 0, priorities: [0, 0, 0, 0], episodes: ["one-dies"] } as const;
    const { violation, faults } = await runPlan({ ...plan, autopilot });
    expect(violation?.message).toBeUndefined();
    expect(faults["autopilot add-voter"]).toBeGreaterThan(0);
  });

  it("compacts under pressure while busy clients meet faults", { timeout: PATIENCE_MS }, async () => {
    const settings = { autopilot: true, quotaBackendBytes: 22_000, autoCompactionRevisions: 0 };
    const { violation, faults } = await runPlan(
      makePlan(1, { members: 3, busy: true, operator: "maintenance", durationMs: 20_000, settings }),
    );
    expect(violation?.message).toBeUndefined();
    expect(faults["autopilot compact"]).toBeGreaterThan(0);
  });

  it.each(seeds(10))("under all faults, seed %i", { timeout: PATIENCE_MS }, async (seed) => {
    const { violation } = await runPlan(makePlan(seed, { autopilot: {} }));
    expect(violation?.message).toBeUndefined();
  });
});

describe("a continuous backup", () => {
  const OPTIONS: PlanOptions = { members: 3, durationMs: 10_000, etcd: 0, trial: "none", faults: ["crash", "power-loss", "partition"] };
  const cases: readonly PlanOptions[] = [{ backup: "faulty" }, { backup: "healthy", members: 1 }, { backup: "healthy", etcd: 2 }];
  it.each(cases)("restores what the cluster had: %j", { timeout: PATIENCE_MS }, async (options) => {
    const plan = makePlan(3, { ...OPTIONS, faultsEveryMs: 1500, ...options });
    const { violation, faults } = await runPlan({ ...plan, liveness: { ...plan.liveness, calmTimeouts: 3 } });
    expect(violation?.message).toBeUndefined();
    expect(faults["backup restore"]).toBeGreaterThan(0);
    if (options.backup === "healthy") expect(faults["backup gap"]).toBeUndefined();
  });
});

describe("plans that failed once", () => {
  it.each(regressionNames())("%s", { timeout: PATIENCE_MS }, async (name) => {
    const { plan } = readRegression(name);
    const { violation } = await runPlan(plan);
    expect(violation?.message).toBeUndefined();
  });
});
