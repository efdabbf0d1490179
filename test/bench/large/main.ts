/** `npm run bench -- large`: large stores and Kubernetes-shaped load. `--help` lists the rows. */
import { rmSync, statfsSync } from "node:fs";
import { constants, tmpdir } from "node:os";
import { inspect } from "node:util";
import { freePorts } from "../../support/free-ports.ts";
import type { ServerKind } from "../../support/server-process.ts";
import { recordFigure } from "../series/figures.ts";
import { type Options, readOptions, USAGE } from "./options.ts";
import { GB, type Run, type Scenario } from "./scenario.ts";
import { Server, secondsOf } from "./server.ts";
import { show, Table } from "./table.ts";

/** For preallocated WAL files and logs. */
const SPARE_BYTES = GB;
/** Only a server that hangs should reach it. */
const SCENARIO_DEADLINE_MS = 3_600_000;

let current: Server | undefined;
// An earlier handler, in server-process.ts, has killed the members.
process.on("exit", () => {
  if (current !== undefined) rmSync(current.directory, { recursive: true, force: true, maxRetries: 10 });
});
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) process.on(signal, () => process.exit(128 + constants.signals[signal]));

function checkDiskSpace(options: Options): void {
  const { bavail, bsize } = statfsSync(tmpdir());
  const needed = SPARE_BYTES + Math.max(...options.scenarios.map((scenario) => scenario.diskBytes(options)));
  if (needed <= bavail * bsize) return;
  const shortage = `the rows need ${show(needed / GB)} GB, but ${tmpdir()} has ${show((bavail * bsize) / GB)} GB free`;
  throw new Error(`${shortage}; lower --gigabytes or --keys, or set TMPDIR`);
}

/** A failure is reported, and the run continues with the next server. */
async function measure(scenario: Scenario, kind: ServerKind, options: Options, table: Table): Promise<void> {
  const server = new Server(kind, scenario.members ?? 1, await freePorts(6), scenario.secure);
  current = server;
  const note = (text: string): void => console.log(`  ${kind.name}: ${text}`);
  const record: Run["record"] = (label, value, goal) => {
    table.record(kind.name, goal === undefined ? { label } : { label, goal }, value);
    recordFigure({ table: "Measurement", row: label, column: kind.name, value });
    note(`${label} = ${show(value)}`);
  };
  const deadline = setTimeout(() => {
    note(`not finished after ${SCENARIO_DEADLINE_MS / 60_000} minutes; killing the server`);
    for (const member of server.list) void server.kill(member);
  }, SCENARIO_DEADLINE_MS);
  try {
    await server.startAll();
    const seconds = await secondsOf(() =>
      scenario.measure({ ...options, server, note, record, wants: (row) => options.rows.includes(row) }),
    );
    note(`finished in ${show(seconds)} s`);
  } catch (error) {
    process.exitCode = 1;
    note(`FAILED: ${inspect(error)}\nThe end of the server's log:\n${server.first.process?.output().slice(-2000)}`);
  } finally {
    clearTimeout(deadline);
    await server.close();
    current = undefined;
  }
}

function prepare(): Options {
  try {
    const options = readOptions(process.argv.slice(2));
    checkDiskSpace(options);
    return options;
  } catch (error) {
    console.error(`bench: ${(error as Error).message}`);
    process.exit(2);
  }
}

if (process.argv.includes("--help")) {
  console.log(USAGE);
} else {
  const options = prepare();
  const table = new Table(options.kinds.map(({ name }) => name));
  for (const scenario of options.scenarios) {
    const first = table.length;
    console.log(`Measuring ${options.rows.filter((row) => row in scenario.rows).join(", ")}`);
    for (const kind of options.kinds) await measure(scenario, kind, options, table);
    console.log(`\n${table.format(first)}\n`);
  }
  if (options.scenarios.length > 1) console.log(`All rows\n\n${table.format()}`);
}
