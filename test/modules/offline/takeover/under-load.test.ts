/**
 * What `npm run chaos` does at length with members of both kinds, in small. See
 * test/support/etcd-versions.ts for where etcd comes from.
 */
import { beforeAll, expect, type TestContext, test } from "vitest";
import { type Scenario, ScenarioSkipped, Stage } from "../../../chaos/scenario.ts";
import { MIXED_REQUESTS_SCENARIOS } from "../../../chaos/scenarios/mixed-requests.ts";
import { REPLACE_SCENARIOS } from "../../../chaos/scenarios/replace.ts";
import { IS_FULL } from "../../../support/amounts.ts";
import { prepareBuild, SERVER } from "../../../support/built.ts";
import { ETCD_VERSIONS_MISSING, etcdOf } from "../../../support/etcd-versions.ts";
import { freePorts } from "../../../support/free-ports.ts";
import { holdfastKind } from "../../../support/server-process.ts";
import { scratch } from "./support.ts";

const TEST_MS = 900_000;

beforeAll(() => {
  if (etcdOf("3.7") !== undefined) prepareBuild();
}, TEST_MS);

async function perform(scenario: Scenario, rounds: number, context: TestContext): Promise<void> {
  const stage = new Stage({
    kind: holdfastKind(SERVER),
    portBase: await freePorts(6),
    directory: scratch(),
    seed: 1,
    long: false,
    rounds,
  });
  try {
    await stage.run(scenario);
  } catch (error) {
    if (error instanceof ScenarioSkipped) context.skip(error.message);
    throw error;
  } finally {
    await stage.close();
  }
  expect(stage.notes).not.toEqual([]);
}

test.for(REPLACE_SCENARIOS)("$name", { timeout: TEST_MS }, async (scenario, context) => {
  if (etcdOf("3.7") === undefined) return context.skip(ETCD_VERSIONS_MISSING);
  await perform(scenario, 1, context);
});

test.for(MIXED_REQUESTS_SCENARIOS)("$name", { timeout: TEST_MS }, async (scenario, context) => {
  if (etcdOf("3.7") === undefined) return context.skip(ETCD_VERSIONS_MISSING);
  await perform(scenario, IS_FULL ? 4 : 2, context);
});
