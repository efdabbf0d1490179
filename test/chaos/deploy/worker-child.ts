/** A process that runs one plan at a time. It works only as build.ts bundles it. */
import { seededValues } from "../../../src/testing/simulation/sim-globals.ts";
import { Dice, seedFor } from "../sim/dice.ts";
import { sandboxed } from "../sim/sandbox.ts";
import { type DeployPlan, orchestrate } from "./orchestrator.ts";
import { setActiveScheduler } from "./system/current.ts";
import { anySignal } from "./system/substitutes.ts";
import { World } from "./world.ts";

export interface DeployReport extends Pick<World, "counts" | "longestPause"> {
  readonly kind: "judged";
  readonly violation: { readonly check: string; readonly message: string } | undefined;
  readonly deploys: number;
  /** Equal plans give equal hashes. */
  readonly hash: string;
  readonly simulatedMs: number;
  readonly cpuMs: number;
}

/** Events between two iterations of the real event loop, which reports unhandled rejections. */
const SLICE_EVENTS = 20_000;

function run(plan: DeployPlan, onReport: (report: DeployReport) => void): void {
  const cpuBefore = process.cpuUsage();
  const world = new World(plan.seed, plan.traceFrom);
  const dice = new Dice(seedFor(plan.seed, 3));
  const fail = (error: unknown): void => world.fail(error);
  let isDone = false;
  const isOver = (): boolean => isDone || world.violation !== undefined;
  const steps = (): void => {
    // The client uses them for jitter and unique names.
    Math.random = () => dice.below(2 ** 30) / 2 ** 30;
    Object.assign(crypto, { getRandomValues: seededValues(dice.random) });
    const startedMs = world.now;
    for (let left = SLICE_EVENTS; left > 0 && !isOver(); left--) world.scheduler.step(Infinity);
    if (world.now === startedMs && !isOver()) world.violate("stuck", `${SLICE_EVENTS} events took no time`);
  };
  const slice = (): void => {
    try {
      sandboxed(steps, world.isTraced);
    } catch (error) {
      fail(error);
    }
    setImmediate(isOver() ? report : slice);
  };
  const report = (): void => {
    process.off("unhandledRejection", fail);
    const { violation, counts, longestPause, deploy, hash, now } = world;
    const { user, system } = process.cpuUsage(cpuBefore);
    onReport({
      kind: "judged",
      violation: violation && { check: violation.check, message: violation.message },
      ...{ counts, longestPause, deploys: deploy.number, hash: hash.value, simulatedMs: now, cpuMs: (user + system) / 1000 },
    });
  };
  process.on("unhandledRejection", fail);
  setActiveScheduler(world.scheduler);
  world.scheduler.after(0, () => {
    orchestrate(world, plan).then(() => {
      isDone = true;
    }, fail);
  });
  setImmediate(slice);
}

// Without the seams, the replicas would use this machine's disk and network.
if (!import.meta.url.endsWith(".mjs")) throw new Error("start the deployment test with: npm run suite -- deploy");
AbortSignal.any = anySignal;
// The parent may end this process on the report, so the trace must be out first.
process.on("message", (plan: DeployPlan) => run(plan, (report) => process.stdout.write("", () => process.send?.(report))));
process.on("disconnect", () => process.exit(0));
