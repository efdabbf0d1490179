/** `npm run bench -- large`: large stores and Kubernetes-shaped load. `--help` lists the rows. */
import { statfsSync } from "node:fs";
import { tmpdir } from "node:os";
import type { ServerKind } from "../../support/server-process.ts";
import { recordFigure } from "../series/figures.ts";
import { orExit } from "./arguments.ts";
import { type Options, readOptions, USAGE } from "./options.ts";
import { GB, type Run, type Scenario } from "./scenario.ts";
import { secondsOf } from "./server.ts";
import { show, Table } from "./table.ts";
import { withServer } from "./with-server.ts";

/** For preallocated WAL files and logs. */
const SPARE_BYTES = GB;

function checkDiskSpace(options: Options): void {
  const { bavail, bsize } = statfsSync(tmpdir());
  const needed = SPARE_BYTES + Math.max(...options.scenarios.map((scenario) => scenario.diskBytes(options)));
  if (needed <= bavail * bsize) return;
  const shortage = `the rows need ${show(needed / GB)} GB, but ${tmpdir()} has ${show((bavail * bsize) / GB)} GB free`;
  throw new Error(`${shortage}; lower --gigabytes or --keys, or set TMPDIR`);
}

/** A failure is reported, and the run continues with the next server. */
async function measure(scenario: Scenario, kind: ServerKind, options: Options, table: Table): Promise<void> {
  const note = (text: string): void => console.log(`  ${kind.name}: ${text}`);
  const record: Run["record"] = (label, value, goal) => {
    table.record(kind.name, goal === undefined ? { label } : { label, goal }, value);
    recordFigure({ table: "Measurement", row: label, column: kind.name, value });
    note(`${label} = ${show(value)}`);
  };
  await withServer(kind, scenario, async (server) => {
    const seconds = await secondsOf(() =>
      scenario.measure({ ...options, server, note, record, wants: (row) => options.rows.includes(row) }),
    );
    note(`finished in ${show(seconds)} s`);
  });
}

function prepare(): Options {
  const options = readOptions(process.argv.slice(2));
  checkDiskSpace(options);
  return options;
}

if (process.argv.includes("--help")) {
  console.log(USAGE);
} else {
  const options = orExit(prepare);
  const table = new Table(options.kinds.map(({ name }) => name));
  for (const scenario of options.scenarios) {
    const first = table.length;
    console.log(`\nMeasuring ${options.rows.filter((row) => row in scenario.rows).join(", ")}`);
    for (const kind of options.kinds) await measure(scenario, kind, options, table);
    table.print("Results", first);
  }
  if (options.scenarios.length > 1) table.print("All rows");
}
