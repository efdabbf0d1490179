/** The steps of `.ci/run`, in their order. test/suites.md says how the time is divided. */
import type { Program } from "./programs.ts";

export interface Step {
  /** An npm script and its arguments. `$NAME` is a variable. */
  readonly run: string;
  /** Its duration on two idle cores, as the summary of `.ci/run` prints it. */
  readonly seconds: number;
  /** CI skips the step without them. The other tiers also require all `RELEASE_PROGRAMS`. */
  readonly needs?: readonly Program[];
  readonly env?: Readonly<Record<string, string>>;
  /** It uses one core, no port and no real time, so it can run beside another such step. */
  readonly oneCore?: boolean;
  /** For a step that repeats other tests, or that counts requests or disk images. */
  readonly countsAsOne?: boolean;
  /** The share of its results that may be skipped for a documented reason. */
  readonly excusedPercentMax?: number;
}

type Steps = Readonly<Record<string, Step>>;

/** About one seed in 300 ends with an excuse of exclusions.ts. */
const SIMULATED = { excusedPercentMax: 2 };
/** In about one history of 50, etcd itself fails before the takeover. */
const AGED = { excusedPercentMax: 15, needs: ["etcd 3.5 to 3.7"] } as const;
/** compatibility/exceptions.ts names each test that is excused. */
const RELEASED = { excusedPercentMax: 15, countsAsOne: true };
/** suites/upstream/main.ts gives the reason for each skip. */
const UPSTREAM = { excusedPercentMax: 10 };
const WITH_THREAD = { env: { ETCD_THREADS: "1" }, countsAsOne: true };
const IN_GUEST = { needs: ["QEMU"], countsAsOne: true } as const;

/** The step `release` builds it. */
const EXECUTABLE = `--server release/holdfast-linux-${process.arch}`;
const DIFF = "suite diff --against $HOLDFAST_ORACLE_ETCD --over both";
const shapes = (...names: string[]): string => names.map((name) => `--shape ${name}`).join(" ");

/** With fixed seeds, so that only a change can make it fail. */
const CI: Steps = {
  typecheck: { run: "typecheck", seconds: 21 },
  lint: { run: "lint", seconds: 17 },
  test: { run: "test", seconds: 925 },
  conformance: { run: "conformance", seconds: 88 },
  "client-threads": { run: "conformance --filter watch", seconds: 23, ...WITH_THREAD },
  explore: { run: "suite explore --only crash,two,healing,restored,keep,lease,deposed,in-sync", seconds: 72, oneCore: true },
  failover: { run: "suite deploy --only failover --seed 1 --deploys 1", seconds: 30, oneCore: true },
  "short-lease": { run: "suite deploy --only short-lease --seed 1 --deploys 1", seconds: 13, oneCore: true },
  pair: { run: "suite deploy --only pair --seed 1 --deploys 1", seconds: 20, oneCore: true },
  recipes: { run: "suite recipes --runs 1 --duration 8000", seconds: 32, oneCore: true },
  schedules: { run: "suite schedules --runs 1 --kills 1 --duration 20000", seconds: 13, oneCore: true },
  docs: { run: "docs --emit none", seconds: 10, oneCore: true },
  sim: { run: "sim --seeds 20", seconds: 39, ...SIMULATED },
  deploy: { run: "suite deploy --seeds 2", seconds: 66 },
  "damaged-files": { run: "sweep --files 5", seconds: 10, countsAsOne: true },
  chaos: { run: "chaos --only leader-killed-snapshot,all-killed,leader-paused,partitions,disk-full,slow-reads --seed 1", seconds: 124 },
  "rolling-upgrade": { run: "chaos --only rolling-upgrade --seed 2", seconds: 110, needs: ["the last release"] },
  backup: { run: "suite backup --seconds 10 --points 5", seconds: 15 },
  diff: { run: `${DIFF} --requests 1000 --seed 1`, seconds: 15, needs: ["etcd"], countsAsOne: true },
  release: { run: "release executable package image deploy bundle", seconds: 170 },
};

/** A randomized step runs its minimum of fresh seeds, and more until its `--budget` is spent. */
const FULL: Steps = {
  typecheck: { run: "typecheck", seconds: 13 },
  lint: { run: "lint", seconds: 15 },
  release: { run: "release", seconds: 202 },
  test: { run: "test", seconds: 2082 },
  conformance: { run: "conformance", seconds: 63 },
  "conformance-three": { run: "conformance --three", seconds: 229, ...WITH_THREAD },
  "client-threads": { run: "conformance", seconds: 95, ...WITH_THREAD },
  explore: { run: "suite explore", seconds: 153, oneCore: true },
  sweep: { run: "sweep --quick --fresh", seconds: 125, oneCore: true, countsAsOne: true },
  starts: { run: "sweep --starts --fresh", seconds: 200, oneCore: true, countsAsOne: true },
  recipes: { run: "suite recipes --fresh --runs 5 --budget 180", seconds: 183, oneCore: true },
  schedules: { run: "suite schedules --fresh --runs 5000 --kills 50 --budget 60", seconds: 69, oneCore: true },
  docs: { run: "docs", seconds: 14, oneCore: true },
  sim: { run: "sim --fresh --seeds 400 --budget 600", seconds: 604, ...SIMULATED },
  deploy: { run: "suite deploy --fresh --seeds 10 --budget 420", seconds: 460 },
  failover: { run: "suite deploy --only failover --fresh --deploys 2 --seeds 6 --budget 150", seconds: 183 },
  "short-lease": { run: "suite deploy --only short-lease --fresh --deploys 2 --seeds 4", seconds: 50 },
  mutants: { run: "mutants --only vote", seconds: 15 },
  "damaged-files": { run: "sweep --fresh --files 50 --budget 30", seconds: 36, countsAsOne: true },
  chaos: { run: `chaos --all --budget 900 ${EXECUTABLE}`, seconds: 1013 },
  "slow-device": { run: `chaos --only slow-device ${EXECUTABLE}`, seconds: 12, needs: ["block devices"] },
  memory: { run: `suite memory --mode standalone ${EXECUTABLE}`, seconds: 298 },
  "memory-embedded": { run: `suite memory --mode embedded --skip-restarts ${shapes("long-keys", "lists", "puts")}`, seconds: 45 },
  "memory-threads": {
    run: `suite memory --mode standalone --mib 1024 ${shapes("lists", "puts", "stalled-watcher")} ${EXECUTABLE}`,
    seconds: 27,
  },
  compatibility: { run: "suite compatibility --short", seconds: 94, ...RELEASED },
  rollouts: { run: "suite rollouts --only short,upgrade-stop-first,upgrade-join-volumes", seconds: 112 },
  disasters: { run: "suite disasters --only two-of-three,old-volumes,zone-promises", seconds: 206 },
  "two-machines": { run: "suite pair --only rows,guide,previous-release", seconds: 300, ...RELEASED },
  defaults: { run: "suite defaults", seconds: 155 },
  backup: { run: "suite backup --seconds 30 --points 30", seconds: 36 },
  "real-input": { run: "suite real-input", seconds: 4 },
  diff: { run: `${DIFF} --requests 5000 --round 2500 --budget 45`, seconds: 50, countsAsOne: true },
  "compare-ctl": {
    run: "suite compare-ctl --against $HOLDFAST_ORACLE_ETCD --etcdctl $HOLDFAST_ORACLE_ETCDCTL",
    seconds: 31,
    countsAsOne: true,
  },
  foreign: { run: "suite foreign --only failover", seconds: 44 },
  histories: { run: "suite histories --fresh --count 8 --budget 120", seconds: 130, ...AGED },
  helm: { run: "suite helm small upgrade", seconds: 40 },
  "restore-prefix": { run: "suite restore-prefix --kubernetes $HOLDFAST_KUBERNETES", seconds: 12 },
  tenants: { run: "suite tenants --kubernetes $HOLDFAST_KUBERNETES --minutes 1", seconds: 140 },
};

function stepForEach(prefix: string, names: readonly string[], step: (name: string) => Step): Steps {
  return Object.fromEntries(names.map((name) => [`${prefix}-${name}`, step(name)]));
}

const underKernel =
  (seconds: number) =>
  (shape: string): Step => ({ run: `suite kernel-memory --mode standalone --shape ${shape}`, seconds, ...IN_GUEST });

/** Outside the release check. Their durations are estimates, and their order does not matter. */
const EXTENDED: Steps = {
  ...stepForEach("kernel", ["lists", "puts"], underKernel(400)),
  windows: { run: "suite windows", seconds: 100, needs: ["Wine"] },
  nextjs: { run: "suite nextjs", seconds: 150 },
  kubeadm: { run: "suite kubeadm --kubernetes $HOLDFAST_KUBERNETES", seconds: 200 },
  "prefix-limits": { run: "suite prefix-limits --kubernetes $HOLDFAST_KUBERNETES", seconds: 750 },
  tenants: { run: "suite tenants --kubernetes $HOLDFAST_KUBERNETES", seconds: 690 },
  compatibility: { run: "suite compatibility", seconds: 600, ...RELEASED },
  ...stepForEach("shipped", ["debian", "compose", "kubelet"], (part) => ({
    run: `suite shipped --only ${part}`,
    seconds: 600,
    ...IN_GUEST,
  })),
  mutants: { run: "mutants", seconds: 2400 },
  soak: { run: `suite soak ${EXECUTABLE}`, seconds: 3400 },
  rollouts: { run: "suite rollouts", seconds: 1500 },
  pair: { run: "suite deploy --only pair --fresh --deploys 1 --seeds 10", seconds: 110 },
  "two-machines": { run: "suite pair --only fifty,large,kubernetes,busy", seconds: 4800 },
  disasters: { run: "suite disasters", seconds: 2400 },
  helm: { run: "suite helm", seconds: 900 },
  "kernel-slice": { run: "suite kernel-memory --slice --shape puts", seconds: 600, ...IN_GUEST },
  ...stepForEach("kernel", ["json-lists", "json-puts", "stalled-watcher", "long-keys", "huge-keys", "large-values"], underKernel(400)),
  sweep: { run: "sweep", seconds: 900, oneCore: true, countsAsOne: true },
  schedules: { run: "suite schedules --fresh", seconds: 720, oneCore: true },
  "damaged-files": { run: "sweep --fresh --files 500", seconds: 400, countsAsOne: true },
  "long-deploys": { run: "suite deploy --fresh --seeds 2 --deploys 1000", seconds: 1200 },
  "long-failovers": { run: "suite deploy --only failover --fresh --seeds 4 --deploys 10", seconds: 450 },
  ...stepForEach("chaos", ["1", "2", "3", "4"], (part) => ({
    run: `chaos --long --part ${part}/4 ${EXECUTABLE}`,
    seconds: 1500,
    env: WITH_THREAD.env,
  })),
  "memory-embedded": { run: "suite memory --mode embedded", seconds: 400 },
  "memory-without-restarts": { run: `suite memory --skip-restarts ${EXECUTABLE}`, seconds: 720 },
  ...stepForEach("kernel", ["tiny-keys", "leased-keys", "text-values", "hot-key", "leases", "watchers", "users"], underKernel(1200)),
  backup: { run: "suite backup", seconds: 300 },
  foreign: { run: "suite foreign", seconds: 600 },
  upstream: { run: `suite upstream ${EXECUTABLE}`, seconds: 900, ...UPSTREAM },
  histories: { run: "suite histories --fresh --count 50", seconds: 900, ...AGED },
};

export const STEPS = { ci: CI, full: FULL, extended: EXTENDED } as const;

export type StepTier = keyof typeof STEPS;

/** On two idle cores, without the installations. A new step must take its time from another. */
export const BUDGET_MINUTES = { ci: 30, full: 120 } as const;
