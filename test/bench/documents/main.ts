/**
 * `npm run bench -- documents`: a cluster with a store of JSON documents that were written in
 * random order, under the requests of a Kubernetes API server. `--help` lists the rows.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { goProgram } from "../../suites/foreign/go-program.ts";
import { orExit } from "../large/arguments.ts";
import type { Server } from "../large/server.ts";
import { withServer } from "../large/with-server.ts";
import { Report } from "../run/report.ts";
import { recordFigure } from "../series/figures.ts";
import { Allocations } from "./allocations.ts";
import { diskReadBytes, Eviction } from "./eviction.ts";
import { GoLoads } from "./go-loads.ts";
import { type Options, ROWS, type Row, readOptions, USAGE } from "./options.ts";
import { writePodFile } from "./pod-file.ts";

const MB = 1e6;

/** What all rounds share. */
interface Setup extends Options {
  readonly program: string;
  /** Empty for synthetic documents. */
  readonly valuesFile: string;
  readonly allocations: Allocations | undefined;
}

/** Returns the figures by their titles. CPU time and memory include the work that the server defers. */
async function measureRow(server: Server, loads: GoLoads, row: Row, setup: Setup): Promise<Record<string, number>> {
  const pids = server.list.map(({ process }) => process?.pid as number);
  const pid = pids[0] as number;
  const allocatedBytes = (): number[] => pids.map((one) => setup.allocations?.bytesOf(one) ?? Number.NaN);
  using _ = setup.isCold && row !== "fill" ? new Eviction(pid, server.first.spec.dataDir) : undefined;
  server.takePeakMemory();
  const beforeBytes = diskReadBytes(pid);
  const beforeMs = server.processorMs();
  const beforeAllocated = allocatedBytes();
  const { documents, seconds } = await loads.run(row);
  await server.idle();
  const { anonymous, resident } = server.takePeakMemory();
  const [leader, follower] = allocatedBytes().map((bytes, at) => (bytes - (beforeAllocated[at] as number)) / documents / setup.sizes.bytes);
  return {
    "Documents per second": documents / seconds,
    "CPU us per document": (1000 * (server.processorMs() - beforeMs)) / documents,
    "Peak anonymous MB": anonymous / MB,
    "Peak resident MB": resident / MB,
    "MB read from the disk": (diskReadBytes(pid) - beforeBytes) / MB,
    ...(Number.isFinite(leader) ? { "Bytes allocated per byte": leader as number } : {}),
    ...(Number.isFinite(follower) ? { "The same on a follower": follower as number } : {}),
  };
}

async function settle(server: Server): Promise<void> {
  if (server.list.length > 1) await server.leadBy(server.first);
  await server.idle();
}

async function measureRound(server: Server, setup: Setup, round: number): Promise<void> {
  const column = server.kind.name;
  let table: ReturnType<Report["table"]> | undefined;
  using loads = new GoLoads(setup.program, server.url, setup.sizes, setup.valuesFile);
  await settle(server);
  for (const row of setup.rows) {
    if (setup.restarts && row !== "fill") {
      await server.stopAll();
      await server.startAll();
      await settle(server);
    }
    const figures = await measureRow(server, loads, row, setup);
    if (row === "backup") await loads.run("verify-backup");
    table ??= new Report().table(`Round ${round} of ${setup.rounds}: ${column}`, ["", ...Object.keys(figures)]);
    table.row([row, ...Object.values(figures)]);
    for (const [title, value] of Object.entries(figures)) recordFigure({ table: title, row: ROWS[row], column, value });
  }
  const storeMegabytes = server.diskBytes({ withWal: false }) / MB;
  recordFigure({ table: "Disk space at the end, MB", row: "the store, without the WAL", column, value: storeMegabytes });
  // Node writes a profile only if the process exits by itself.
  await server.stopAll();
}

function setUp(options: Options): Setup {
  const found = goProgram({ download: true });
  if ("missing" in found) throw new Error(`cannot build the Go client: ${found.missing}`);
  const directory = mkdtempSync(join(tmpdir(), "holdfast-documents-"));
  process.on("exit", () => rmSync(directory, { recursive: true, force: true }));
  const valuesFile = options.usesPods ? join(directory, "pods") : "";
  const bytes = options.usesPods ? writePodFile(valuesFile, options.sizes.count) : options.sizes.bytes;
  const allocations = options.countsAllocations ? new Allocations(directory) : undefined;
  const kinds = options.kinds.map((kind) => allocations?.counted(kind) ?? kind);
  return { ...options, kinds, sizes: { ...options.sizes, bytes }, program: found.program, valuesFile, allocations };
}

async function main(setup: Setup): Promise<void> {
  for (let round = 1; round <= setup.rounds; round += 1) {
    for (const kind of setup.kinds) {
      // After an incomplete round, the ratios would compare figures of different rounds.
      if (!(await withServer(kind, setup, (server) => measureRound(server, setup, round)))) return;
    }
  }
}

if (process.argv.includes("--help")) console.log(USAGE);
else await main(setUp(orExit(() => readOptions(process.argv.slice(2)))));
