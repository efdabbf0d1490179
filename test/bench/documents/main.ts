/**
 * `npm run bench -- documents`: one member with a store of JSON documents that were written in
 * random order, under the requests of a Kubernetes API server. `--help` lists the rows.
 */
import { goProgram } from "../../suites/foreign/go-program.ts";
import { orExit } from "../large/arguments.ts";
import type { Server } from "../large/server.ts";
import { withServer } from "../large/with-server.ts";
import { Report } from "../run/report.ts";
import { recordFigure } from "../series/figures.ts";
import { diskReadBytes, Eviction } from "./eviction.ts";
import { GoLoads } from "./go-loads.ts";
import { type Options, ROWS, type Row, readOptions, USAGE } from "./options.ts";

const MB = 1e6;
const FIGURES = ["Documents per second", "CPU us per document", "Peak anonymous MB", "Peak resident MB", "MB read from the disk"] as const;

/** Returns the values of `FIGURES`. CPU time and memory include the work that the server defers. */
async function measureRow(server: Server, loads: GoLoads, row: Row, isCold: boolean): Promise<number[]> {
  const { process: child, spec } = server.first;
  const pid = child?.pid as number;
  using _ = isCold ? new Eviction(pid, spec.dataDir) : undefined;
  server.takePeakMemory();
  const beforeBytes = diskReadBytes(pid);
  const beforeMs = server.processorMs();
  const { documents, seconds } = await loads.run(row);
  await server.idle();
  const { anonymous, resident } = server.takePeakMemory();
  return [
    documents / seconds,
    (1000 * (server.processorMs() - beforeMs)) / documents,
    anonymous / MB,
    resident / MB,
    (diskReadBytes(pid) - beforeBytes) / MB,
  ];
}

async function measureRound(server: Server, program: string, options: Options, round: number): Promise<void> {
  const column = server.kind.name;
  const table = new Report().table(`Round ${round} of ${options.rounds}: ${column}`, ["", ...FIGURES]);
  using loads = new GoLoads(program, server.url, options.sizes);
  await server.idle();
  for (const row of options.rows) {
    if (options.restarts && row !== "fill") {
      await server.stopAll();
      await server.startAll();
      await server.idle();
    }
    const values = await measureRow(server, loads, row, options.isCold && row !== "fill");
    if (row === "backup") await loads.run("verify-backup");
    table.row([row, ...values]);
    for (const [at, title] of FIGURES.entries()) recordFigure({ table: title, row: ROWS[row], column, value: values[at] as number });
  }
  const storeMegabytes = server.diskBytes({ withWal: false }) / MB;
  recordFigure({ table: "Disk space at the end, MB", row: "the store, without the WAL", column, value: storeMegabytes });
  // Node writes a profile only if the process exits by itself.
  await server.stopAll();
}

async function main(options: Options): Promise<void> {
  const found = goProgram({ download: true });
  if ("missing" in found) throw new Error(`cannot build the Go client: ${found.missing}`);
  for (let round = 1; round <= options.rounds; round += 1) {
    for (const kind of options.kinds) {
      // After an incomplete round, the ratios would compare figures of different rounds.
      if (!(await withServer(kind, {}, (server) => measureRound(server, found.program, options, round)))) return;
    }
  }
}

if (process.argv.includes("--help")) console.log(USAGE);
else await main(orExit(() => readOptions(process.argv.slice(2))));
