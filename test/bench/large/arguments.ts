/** The options that `large` and `documents` share. Each function throws if its option is invalid. */
import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import { etcdKind, holdfastKind, type ServerKind } from "../../support/server-process.ts";

export const SHARED_OPTIONS = {
  server: { type: "string" },
  "node-flags": { type: "string" },
  against: { type: "string" },
  baseline: { type: "string" },
  "no-holdfast": { type: "boolean" },
  only: { type: "string" },
} as const;

export const SHARED_USAGE = `  --against FILE    also measure this etcd program
  --baseline DIR    also measure this built checkout of holdfast
  --no-holdfast     measure only the servers above
  --server FILE     measure this executable or holdfast.cjs instead of the current build
  --node-flags=...  Node's flags for holdfast, separated by spaces; not for an executable
  --only ROW[,ROW]  measure only these rows`;

interface ServerValues {
  readonly server?: string;
  readonly "node-flags"?: string;
  readonly against?: string;
  readonly baseline?: string;
  readonly "no-holdfast"?: boolean;
}

function existing(path: string): string {
  if (!existsSync(path)) throw new Error(`${path} does not exist`);
  return resolve(path);
}

export function chosenServers(values: ServerValues): ServerKind[] {
  const kinds: ServerKind[] = [];
  const nodeFlags = values["node-flags"]?.split(" ").filter(Boolean);
  if (values.server !== undefined && values["no-holdfast"] !== true) kinds.push(holdfastKind(existing(values.server), nodeFlags));
  if (values.baseline !== undefined)
    kinds.push({ ...holdfastKind(existing(join(values.baseline, "dist/cli/holdfast.cjs"))), name: "baseline" });
  if (values.against !== undefined) kinds.push(etcdKind(existing(values.against)));
  if (kinds.length === 0) throw new Error("there is no server to measure; pass --against or --baseline");
  return kinds;
}

export function chosenRows(only: string | undefined, known: readonly string[]): readonly string[] {
  const rows = only?.split(",") ?? known;
  const unknown = rows.find((row) => !known.includes(row));
  if (unknown !== undefined) throw new Error(`there is no row "${unknown}"; choose from ${known.join(", ")}`);
  return rows;
}

export function positive<Name extends string>(values: Readonly<Record<NoInfer<Name>, string>>, name: Name): number {
  const value = Number(values[name]);
  if (!(value > 0 && value < Infinity)) throw new Error(`--${name} must be a positive number, not "${values[name]}"`);
  return value;
}

/** Reports an invalid command line without a stack trace. */
export function orExit<T>(read: () => T): T {
  try {
    return read();
  } catch (error) {
    console.error(`bench: ${(error as Error).message}`);
    process.exit(2);
  }
}
