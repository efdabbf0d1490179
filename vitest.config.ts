import type { ViteUserConfig } from "vitest/config";
import { BaseSequencer, type TestSpecification } from "vitest/node";
import { TIER } from "./test/tiers/tiers.ts";

const IS_FAST = TIER === "fast";

/**
 * These files measure or permanently change their process, so each gets its own. All other files
 * share a few processes, because importing the sources again takes longer than most tests. They
 * must close what they open and undo what they change.
 */
const ALONE = [
  "src/storage/backend/level/slice.test.ts",
  "test/modules/peer/connection-reuse.test.ts",
  "test/modules/transports/http/profiling.test.ts",
  "test/modules/server/turn-work.test.ts",
];

/** Short tests end before optimized code repays its compilation, a fifth of their CPU time. */
const LESS_INLINING = ["--max-inlined-bytecode-size=60", "--max-inlined-bytecode-size-cumulative=200"];

/** Many tests provoke these warnings. Listeners still receive them, and Node prints all others. */
const EXPECTED_WARNINGS = process.env.HOLDFAST_TESTS ? [] : ["--disable-warning=HoldfastWarning"];

/** These files take longest. */
const SLOWEST = /\/test\/(modules\/(offline\/takeover\/|peer\/etcd-|console\/page\.)|suites\/recipes\/|chaos\/|released\/)/;

/**
 * A fresh clone has no recorded durations, so vitest starts the largest files first. A small, slow
 * file would start last, and run while the other workers are idle.
 */
class SlowestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const rank = ({ project, moduleId }: TestSpecification): number => (project.name === "alone" ? 0 : SLOWEST.test(moduleId) ? 1 : 2);
    return (await super.sort(files)).sort((a, b) => rank(a) - rank(b));
  }
}

// The projects do not extend the root: they would inherit `maxWorkers` and ignore `--maxWorkers`.
const COMMON = {
  pool: "forks",
  setupFiles: ["test/support/full-poison.ts"],
  // Only a test that hangs should time out, even on a busy machine.
  testTimeout: 90_000,
  hookTimeout: 90_000,
};

export const withoutFiles = (leftOut: readonly string[]): ViteUserConfig => ({
  test: {
    ...COMMON,
    // More than the minimum of two cores: many tests wait for elections, leases and disks. The slow
    // tests start whole clusters of processes, so fewer of them fit.
    maxWorkers: IS_FAST ? 4 : 3,
    sequence: IS_FAST ? {} : { sequencer: SlowestFirst },
    projects: [
      { test: { ...COMMON, name: "alone", include: ALONE, exclude: [...leftOut] } },
      {
        test: {
          ...COMMON,
          name: "shared",
          isolate: false,
          // Node loads the sources itself, which takes less CPU time. Only `ALONE` can mock modules.
          experimental: { viteModuleRunner: false, nodeLoader: false },
          // With the default size, young-generation collections take a tenth of the CPU time.
          execArgv: ["--max-semi-space-size=32", ...EXPECTED_WARNINGS, ...(TIER === "full" ? [] : LESS_INLINING)],
          include: ["src/**/*.test.ts", "test/**/*.test.ts"],
          exclude: [...ALONE, ...leftOut, "**/node_modules/**"],
        },
      },
    ],
  },
});

export default withoutFiles([]);
