import { defineConfig } from "vitest/config";

/**
 * What measures its whole process, or changes it for good, has one of its own. All other files run one after the other in a few processes, which share what they import: loading that
 * anew takes longer than most of them. So each closes what it has opened, and puts back what it has changed.
 */
const ALONE = ["src/backend/level-slice.test.ts", "test/serving/http/profiling.test.ts", "test/server/turn-work.test.ts"];

export default defineConfig({
  test: {
    pool: "forks",
    // Only what hangs should meet it, on however busy a machine.
    testTimeout: 90_000,
    hookTimeout: 90_000,
    // One more than the two cores that there are at least: many tests wait for elections, leases and disks.
    maxWorkers: 3,
    // What was made of sources that are unchanged. Whoever decides whether a change is good makes it anew.
    experimental: { fsModuleCache: process.env.HOLDFAST_TESTS !== "full", fsModuleCachePath: ".build/modules" },
    // Code with deliberate faults is made by test/support/faulty-code.ts, for Node as it is.
    server: { deps: { external: [/\/\.build\/mutants\//] } },
    projects: [
      { extends: true, test: { name: "alone", include: ALONE } },
      {
        extends: true,
        test: {
          name: "shared",
          isolate: false,
          // A tenth of their processor time went into collecting what is young.
          execArgv: ["--max-semi-space-size=32"],
          include: ["src/**/*.test.ts", "test/**/*.test.ts"],
          exclude: [...ALONE, "**/node_modules/**"],
        },
      },
    ],
  },
});
