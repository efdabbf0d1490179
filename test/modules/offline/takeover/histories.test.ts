/**
 * A fixed dozen of the generated histories (test/suites.md). `npm run suite --
 * histories` runs any number.
 */
import { beforeAll, beforeEach, describe, expect, test } from "vitest";
import { PORTS } from "../../../suites/histories/cluster.ts";
import { runHistory } from "../../../suites/histories/history.ts";
import { Programs } from "../../../suites/histories/programs.ts";
import { prepareBuild, SERVER } from "../../../support/built.ts";
import { ETCD_BINARIES, ETCD_VERSIONS_MISSING } from "../../../support/etcd-versions.ts";
import { freePorts } from "../../../support/free-ports.ts";
import { holdfastKind } from "../../../support/server-process.ts";

const TEST_MS = 600_000;
/**
 * Together they contain every kind of step. Each row runs in sequence, and the rows concurrently.
 */
const SEEDS = [
  [46, 48, 49, 54],
  [61, 67, 77, 85],
  [94, 97, 100, 106],
];

describe("etcd data directories with a generated history", { timeout: TEST_MS }, () => {
  let firstPort = 0;
  beforeAll(async () => {
    if (ETCD_BINARIES === undefined) return;
    prepareBuild();
    firstPort = await freePorts(SEEDS.length * PORTS);
  }, TEST_MS);
  beforeEach(({ skip }) => skip(ETCD_BINARIES === undefined, ETCD_VERSIONS_MISSING));

  test.concurrent.each(SEEDS.map((seeds, row) => ({ seeds, row })))(
    "are taken over and rolled back: seeds $seeds",
    async ({ seeds, row }) => {
      const options = { programs: new Programs(ETCD_BINARIES ?? ""), holdfast: holdfastKind(SERVER), portBase: firstPort + row * PORTS };
      for (const seed of seeds) {
        let outcome = await runHistory({ ...options, seed });
        // etcd has failures of its own, which depend on timing.
        if (outcome.verdict === "unfinished") outcome = await runHistory({ ...options, seed });
        const { verdict, steps, error, directory } = outcome;
        expect(verdict, `seed ${seed}: ${steps.join("; ")}\n${String(error)}\ndata and logs: ${directory}`).toBe("passed");
      }
    },
  );
});
