/** The rows and the command line of the benchmark. */
import { parseArgs } from "node:util";
import type { ServerKind } from "../../support/server-process.ts";
import { chosenRows, chosenServers, positive, SHARED_OPTIONS, SHARED_USAGE } from "../large/arguments.ts";

/** In the order in which they run. The names are those of the Go client's loads. */
export const ROWS = {
  fill: "fill",
  namespace: "list one namespace",
  pages: "list everything in pages of 500",
  stream: "list everything with RangeStream",
  keys: "list keys only",
  gets: "random gets, 64 clients",
  get: "random gets, 1 client",
  updates: "guarded updates, watched with prev_kv",
  "catch-up": "a watcher with prev_kv catches up",
  backup: "backup",
} as const;
export type Row = keyof typeof ROWS;

export const USAGE = `Usage: npm run bench -- documents [options]

${SHARED_USAGE}
  --rounds N        each round fills a new store for each server; default 3
  --count N         the number of documents; default 60000
  --bytes N         the size of each, at least 512; default 8000
  --pods            use recorded pods of about 10 KB instead of the synthetic documents
  --members N       default 1; the client uses the leader
  --allocations     also report the bytes that holdfast allocates in pieces of 1 KiB or more; needs cc and glibc
  --namespaces N    default 200
  --updates N       of different documents, at most --count; default 15000
  --seconds N       how long a list or a get is repeated; default 2
  --cold            after the fill, evict each server's store from the page cache twice a second; needs root
  --restart         restart the server before each row after the fill, which empties its caches
                    With --node-flags=--cpu-prof, each row then has a profile of its own.

The data is stored under TMPDIR, for one server at a time, and is removed afterwards.

Rows (the fill always runs, and the updates run before a catch-up):

${Object.entries(ROWS)
  .map(([name, about]) => `  ${name.padEnd(11)}${about}`)
  .join("\n")}`;

export interface Options {
  readonly kinds: readonly ServerKind[];
  /** The chosen rows, and those that they depend on. */
  readonly rows: readonly Row[];
  readonly rounds: number;
  readonly restarts: boolean;
  readonly isCold: boolean;
  readonly members: number;
  readonly usesPods: boolean;
  readonly countsAllocations: boolean;
  /** The flags of the Go client. */
  readonly sizes: Readonly<Record<"count" | "bytes" | "namespaces" | "updates" | "seconds", number>>;
}

/** Throws if the arguments are invalid. */
export function readOptions(args: readonly string[]): Options {
  const { values } = parseArgs({
    args: [...args],
    options: {
      ...SHARED_OPTIONS,
      rounds: { type: "string", default: "3" },
      count: { type: "string", default: "60000" },
      bytes: { type: "string", default: "8000" },
      namespaces: { type: "string", default: "200" },
      updates: { type: "string", default: "15000" },
      seconds: { type: "string", default: "2" },
      members: { type: "string", default: "1" },
      pods: { type: "boolean", default: false },
      allocations: { type: "boolean", default: false },
      cold: { type: "boolean", default: false },
      restart: { type: "boolean", default: false },
    },
  });
  const all = Object.keys(ROWS) as Row[];
  const chosen = chosenRows(values.only, all);
  const count = Math.ceil(positive(values, "count"));
  return {
    kinds: chosenServers(values),
    rows: all.filter((row) => row === "fill" || chosen.includes(row) || (row === "updates" && chosen.includes("catch-up"))),
    rounds: Math.ceil(positive(values, "rounds")),
    restarts: values.restart,
    isCold: values.cold,
    members: Math.ceil(positive(values, "members")),
    usesPods: values.pods,
    countsAllocations: values.allocations,
    sizes: {
      count,
      bytes: Math.ceil(positive(values, "bytes")),
      namespaces: Math.min(count, Math.ceil(positive(values, "namespaces"))),
      updates: Math.min(count, Math.ceil(positive(values, "updates"))),
      seconds: positive(values, "seconds"),
    },
  };
}
