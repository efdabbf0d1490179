/** The command line of the benchmark. */
import { parseArgs } from "node:util";
import type { ServerKind } from "../../support/server-process.ts";
import { chosenRows, chosenServers, positive, SHARED_OPTIONS, SHARED_USAGE } from "./arguments.ts";
import { busyMachine, largeValues, manyKeys, mediumValues, smallValues } from "./key-scenarios.ts";
import { corruptionCheck, largestCluster, largestSecureCluster, lateWatcher, learner, manyBytes } from "./kubernetes-scenarios.ts";
import type { Scenario, Sizes } from "./scenario.ts";

/** The short ones come first. */
const SCENARIOS = [
  smallValues,
  largeValues,
  busyMachine,
  mediumValues,
  largestCluster,
  largestSecureCluster,
  lateWatcher,
  manyKeys,
  learner,
  corruptionCheck,
  manyBytes,
];
const ROWS = SCENARIOS.flatMap(({ rows }) => Object.entries(rows));

export const USAGE = `Usage: npm run bench -- large [options]

${SHARED_USAGE}
  --keys N          default 10000000
  --gigabytes N     default 30
  --seconds N       the length of a timed step and the compaction interval; default 10
  --nodes N         the cluster size of the background load; default 5000
                    The search for the largest cluster starts at twice this size.

The data is stored under TMPDIR, for one server at a time, and is removed afterwards.

Rows (those of one paragraph share a store):

${SCENARIOS.map(({ rows }) =>
  Object.entries(rows)
    .map(([name, about]) => `  ${name.padEnd(15)}${about}`)
    .join("\n"),
).join("\n\n")}`;

export interface Options extends Sizes {
  readonly kinds: readonly ServerKind[];
  readonly rows: readonly string[];
  readonly scenarios: readonly Scenario[];
}

/** Throws if the arguments are invalid. */
export function readOptions(args: readonly string[]): Options {
  const { values } = parseArgs({
    args: [...args],
    options: {
      ...SHARED_OPTIONS,
      keys: { type: "string", default: "10000000" },
      gigabytes: { type: "string", default: "30" },
      seconds: { type: "string", default: "10" },
      nodes: { type: "string", default: "5000" },
    },
  });
  const known = ROWS.map(([name]) => name);
  const rows = chosenRows(values.only, known);
  return {
    kinds: chosenServers(values),
    rows,
    scenarios: SCENARIOS.filter((scenario) => rows.some((row) => row in scenario.rows)),
    keys: Math.ceil(positive(values, "keys")),
    gigabytes: positive(values, "gigabytes"),
    seconds: positive(values, "seconds"),
    nodes: Math.ceil(positive(values, "nodes")),
  };
}
