/**
 * The three tiers of tests, with their time on two idle cores. Each includes the one before it.
 *
 * - `fast`: `npm test`, in 3 minutes.
 * - `ci`: `.ci/run`, in about 45 minutes. It adds the slow files and the suites' short forms.
 * - `full`: `.ci/run full`, the release check. It runs everything, with all random cases.
 */
const TIERS = ["fast", "ci", "full"] as const;
type Tier = (typeof TIERS)[number];

export const TIER = (process.env.HOLDFAST_TESTS || "fast") as Tier;
if (!TIERS.includes(TIER)) throw new Error(`HOLDFAST_TESTS must be one of ${TIERS.join(", ")}, not "${TIER}"`);

/** The step `release` runs these, after it has built the files that they check. */
const WITH_RELEASE_FILES = ["test/release/**"];

/** Each takes several seconds of CPU time, or needs another program. */
const FROM_CI = [
  "src/backend/level/level.test.ts",
  "src/backend/store-directory.test.ts",
  "src/server/snapshots/receiver.test.ts",
  "test/chaos/sim/sim.test.ts",
  "test/chaos/sweep/**",
  "test/cli/cluster.test.ts",
  "test/cli/ctl/compare.test.ts",
  "test/cli/ctl/doctor.test.ts",
  "test/cli/ctl/pipes.test.ts",
  "test/cli/ctl/process.test.ts",
  "test/cli/ctl/tls.test.ts",
  "test/cli/process.test.ts",
  "test/cli/redaction.test.ts",
  "test/cli/service.test.ts",
  "test/cli/utl/backup.test.ts",
  "test/cli/utl/restored-past.test.ts",
  "test/cli/utl/salvage.test.ts",
  "test/cli/utl/tool.test.ts",
  "test/client/auth.test.ts",
  "test/client/browser.test.ts",
  "test/client/concurrency/faults.test.ts",
  "test/client/recipes.test.ts",
  "test/client/schedule.test.ts",
  "test/client/watch-connections.test.ts",
  "test/console/page.test.ts",
  "test/console/queue-page.test.ts",
  "test/continuous-backup/**",
  "test/docs/guide.test.ts",
  "test/docs/readme.test.ts",
  "test/embed/attach.test.ts",
  "test/embed/client-threads.test.ts",
  "test/embed/client.test.ts",
  "test/embed/discovery.test.ts",
  "test/embed/fastify.test.ts",
  "test/embed/file-tracing.test.ts",
  "test/embed/founding.test.ts",
  "test/embed/installation.test.ts",
  "test/embed/join-cluster.test.ts",
  "test/embed/loading.test.ts",
  "test/embed/member-contract.test.ts",
  "test/embed/mixed-options.test.ts",
  "test/embed/out-of-service.test.ts",
  "test/embed/runtimes.test.ts",
  "test/embed/second-opener.test.ts",
  "test/embed/start-in-cluster.test.ts",
  "test/embed/thread.test.ts",
  "test/embed/tracing.test.ts",
  "test/embed/votes.test.ts",
  "test/examples/**",
  "test/foreign/**",
  "test/helm/chart.test.ts",
  "test/mvcc/twin.test.ts",
  "test/offline/takeover/**",
  "test/peer/etcd-endpoints.test.ts",
  "test/peer/etcd-healing.test.ts",
  "test/peer/snapshot-level.test.ts",
  "test/proxy/grpc-proxy.test.ts",
  "test/proxy/processes.test.ts",
  "test/proxy/watch-twin.test.ts",
  "test/real-input/real-input.test.ts",
  "test/recovery/**",
  "test/released/**",
  "test/server/autopilot.test.ts",
  "test/server/compaction-cost.test.ts",
  "test/server/corruption.test.ts",
  "test/server/damage-while-running.test.ts",
  "test/server/disk-full.test.ts",
  "test/server/force-new-cluster.test.ts",
  "test/server/historic-bugs.test.ts",
  "test/server/history-identity.test.ts",
  "test/server/large-revision.test.ts",
  "test/server/long-requests.test.ts",
  "test/server/membership.test.ts",
  "test/server/memory-limit.test.ts",
  "test/server/memory-pool.test.ts",
  "test/server/reconfiguration.test.ts",
  "test/server/recovery-process.test.ts",
  "test/server/recovery.test.ts",
  "test/server/retained-deletions.test.ts",
  "test/server/slow-disk.test.ts",
  "test/server/snapshot-install.test.ts",
  "test/server/space.test.ts",
  "test/server/start-checks.test.ts",
  "test/serving/grpc/etcd-answers.test.ts",
  "test/serving/grpc/floods.test.ts",
  "test/serving/grpc/member-abuse.test.ts",
  "test/serving/http/connections.test.ts",
  "test/tiers/tiers.test.ts",
  "test/tls/client-port.test.ts",
  "test/tls/peers.test.ts",
  "test/tls/secret.test.ts",
  "test/tls/trust.test.ts",
];

/** Each takes from 20 seconds to several minutes. */
const ONLY_FULL = [
  "test/chaos/sweep/files/sweep-files.test.ts",
  "test/cli/ctl/failover.test.ts",
  "test/cli/ctl/faults.test.ts",
  "test/cli/join.test.ts",
  "test/cli/utl/round-trip.test.ts",
  "test/console/page-beside-others.test.ts",
  "test/continuous-backup/s3.test.ts",
  "test/diff/kills.test.ts",
  "test/examples/service.test.ts",
  "test/foreign/go-out-of-service.test.ts",
  "test/foreign/patroni.test.ts",
  "test/mvcc/oracle.test.ts",
  "test/offline/takeover/advice.test.ts",
  "test/offline/takeover/etcd.test.ts",
  "test/offline/takeover/histories.test.ts",
  "test/offline/takeover/in-place.test.ts",
  "test/offline/takeover/mixed-snapshots.test.ts",
  "test/offline/takeover/under-load.test.ts",
  "test/offline/takeover/versions.test.ts",
  "test/peer/etcd-cluster.test.ts",
  "test/peer/etcd-secure.test.ts",
  "test/proxy/conformance.test.ts",
  "test/server/copy-space.test.ts",
  "test/server/descriptors.test.ts",
  "test/server/procedures.test.ts",
  "test/server/turn-work.test.ts",
  "test/serving/http/profiling.test.ts",
];

/** The test files that a tier does not run. A new file is in every tier until it is listed here. */
export const LEFT_OUT: Readonly<Record<Tier, readonly string[]>> = {
  fast: [...WITH_RELEASE_FILES, ...ONLY_FULL, ...FROM_CI],
  ci: [...WITH_RELEASE_FILES, ...ONLY_FULL],
  full: WITH_RELEASE_FILES,
};

export interface Step {
  /** An npm script and its arguments. `$NAME` is a variable, without which the step is skipped. */
  readonly run: string;
  /** Further arguments in that tier. False: the step is not part of it. */
  readonly ci?: string | false;
  readonly full?: string;
  /** Further variables, without which the step is skipped. `.ci/tools` sets them. */
  readonly needs?: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
  /** Runs on the Node of the release's executables. */
  readonly onNewestNode?: boolean;
  /** For a step that repeats other tests, or that counts requests or disk images. */
  readonly countsAsOne?: boolean;
}

const NAMESPACES = "HOLDFAST_NAMESPACES";

export const STEPS: Readonly<Record<string, Step>> = {
  typecheck: { run: "typecheck" },
  lint: { run: "lint" },
  test: { run: "test" },
  conformance: { run: "conformance" },
  "conformance-three": { run: "conformance --three", ci: false, countsAsOne: true },
  explore: { run: "suite explore", ci: "--only crash,two,healing,restored,keep,lease" },
  sim: { run: "sim", ci: "--seeds 20", full: "--fresh --seeds 1000" },
  deploy: { run: "suite deploy", ci: "--seeds 2", full: "--fresh --seeds 8 --deploys 1000" },
  failover: { run: "suite deploy --only failover", ci: "--seed 1 --deploys 1", full: "--fresh --seeds 10 --deploys 10" },
  recipes: { run: "suite recipes", ci: "--runs 1" },
  schedules: { run: "suite schedules", ci: "--runs 1 --kills 1 --duration 20000" },
  mutants: { run: "mutants", ci: "--only vote" },
  // In CI, test/chaos/sweep/sweep.test.ts is the short form.
  sweep: { run: "sweep", ci: false, countsAsOne: true },
  "damaged-files": { run: "sweep --files", ci: "5", full: "500", countsAsOne: true },
  chaos: { run: "chaos", full: "--long" },
  "rolling-upgrade": { run: "chaos --only rolling-upgrade --rounds 1 --seed 2" },
  compatibility: { run: "suite compatibility", ci: "--short", countsAsOne: true },
  rollouts: { run: "suite rollouts", ci: "--only short,upgrade-stop-first", needs: [NAMESPACES] },
  disasters: { run: "suite disasters", ci: "--only two-of-three", needs: [NAMESPACES, "HOLDFAST_SEAWEEDFS"] },
  soak: { run: "suite soak", ci: "--short" },
  memory: { run: "suite memory", ci: "--shape long-keys --shape lists --shape puts", needs: [NAMESPACES] },
  "memory-without-restarts": { run: "suite memory --skip-restarts", ci: false, needs: [NAMESPACES] },
  "kernel-memory": { run: "suite kernel-memory --mode standalone", ci: false, needs: [NAMESPACES], countsAsOne: true },
  "kernel-slice": { run: "suite kernel-memory --slice --shape puts", ci: false, needs: [NAMESPACES], countsAsOne: true },
  backup: { run: "suite backup", ci: "--seconds 10 --points 5" },
  "real-input": { run: "suite real-input" },
  diff: { run: "suite diff --against $HOLDFAST_ORACLE_ETCD --over both", ci: "--requests 1000 --seed 1", countsAsOne: true },
  // In CI, test/cli/ctl/compare.test.ts and test/foreign are the short forms of these two.
  "compare-ctl": {
    run: "suite compare-ctl --against $HOLDFAST_ORACLE_ETCD --etcdctl $HOLDFAST_ORACLE_ETCDCTL",
    ci: false,
    countsAsOne: true,
  },
  foreign: { run: "suite foreign", ci: false },
  histories: { run: "suite histories", ci: "--seed 2 --count 3", full: "--count 50", needs: ["HOLDFAST_ETCD_VERSIONS"] },
  helm: { run: "suite helm", ci: "small", needs: [NAMESPACES, "HOLDFAST_KUBERNETES", "HOLDFAST_SEAWEEDFS"] },
  "restore-prefix": { run: "suite restore-prefix --kubernetes $HOLDFAST_KUBERNETES", needs: [NAMESPACES] },
  release: { run: "release" },
  kubeadm: { run: "suite kubeadm --kubernetes $HOLDFAST_KUBERNETES", ci: false, needs: [NAMESPACES, "HOLDFAST_ETCD_VERSIONS"] },
  shipped: { run: "suite shipped", ci: false, needs: [NAMESPACES] },
  nextjs: { run: "suite nextjs", ci: false },
  windows: { run: "suite windows", ci: false },
  "newest-node": {
    run: "test",
    ci: "test/serving/http/streams test/serving/http/gateway test/serving/grpc/server test/client/kv",
    env: { HOLDFAST_TESTS: "fast" },
    onNewestNode: true,
    countsAsOne: true,
  },
  // Client threads are the default on machines with four or more cores.
  "client-threads": { run: "conformance", ci: "--filter watch", env: { ETCD_THREADS: "1" }, onNewestNode: true, countsAsOne: true },
};
