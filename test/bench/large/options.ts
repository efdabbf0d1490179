/** The command line of the benchmark. */
import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { etcdKind, holdfastKind, type ServerKind } from "../../support/server-process.ts";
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

  --against FILE    also measure this etcd program
  --baseline DIR    also measure this built checkout of holdfast
  --no-holdfast     measure only the servers above
  --only ROW[,ROW]  measure only these rows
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

function existing(path: string): string {
  if (!existsSync(path)) throw new Error(`${path} does not exist`);
  return resolve(path);
}

/** Throws if the arguments are invalid. */
export function readOptions(args: readonly string[]): Options {
  const { values } = parseArgs({
    args: [...args],
    options: {
      server: { type: "string" },
      against: { type: "string" },
      baseline: { type: "string" },
      "no-holdfast": { type: "boolean" },
      only: { type: "string" },
      keys: { type: "string", default: "10000000" },
      gigabytes: { type: "string", default: "30" },
      seconds: { type: "string", default: "10" },
      nodes: { type: "string", default: "5000" },
    },
  });
  const positive = (name: keyof Sizes): number => {
    const value = Number(values[name]);
    if (!(value > 0 && value < Infinity)) throw new Error(`--${name} must be a positive number, not "${values[name]}"`);
    return value;
  };
  const known = ROWS.map(([name]) => name);
  const rows = values.only?.split(",") ?? known;
  const unknown = rows.find((row) => !known.includes(row));
  if (unknown !== undefined) throw new Error(`there is no row "${unknown}"; choose from ${known.join(", ")}`);
  const kinds: ServerKind[] = [];
  if (values.server !== undefined && values["no-holdfast"] !== true) kinds.push(holdfastKind(existing(values.server)));
  if (values.baseline !== undefined)
    kinds.push({ ...holdfastKind(existing(join(values.baseline, "dist/cli/holdfast.cjs"))), name: "baseline" });
  if (values.against !== undefined) kinds.push(etcdKind(existing(values.against)));
  if (kinds.length === 0) throw new Error("there is no server to measure; pass --against or --baseline");
  return {
    kinds,
    rows,
    scenarios: SCENARIOS.filter((scenario) => rows.some((row) => row in scenario.rows)),
    keys: Math.ceil(positive("keys")),
    gigabytes: positive("gigabytes"),
    seconds: positive("seconds"),
    nodes: Math.ceil(positive("nodes")),
  };
}
