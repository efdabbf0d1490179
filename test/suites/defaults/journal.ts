/** Each process records its calls and observations in a file, which outlasts a SIGKILL. */
import { appendFileSync, readFileSync } from "node:fs";

export const CALL_KINDS = ["put", "job", "add", "user", "runaway"] as const;
export type CallKind = (typeof CALL_KINDS)[number];

/** "duplicate" is the rejection by a unique index, and "full" that by a limit. */
export type Outcome = "acknowledged" | "duplicate" | "full" | "rejected" | "uncertain";

export interface Call {
  readonly kind: CallKind;
  /** Unique among all processes. */
  readonly id: string;
  /** The record that the call writes, or deletes. */
  readonly user?: { readonly id: string; readonly isDeleted: boolean };
  readonly outcome: Outcome;
  /** The revision of a put, or the sum of an add. */
  readonly result?: number | undefined;
  readonly error?: string;
}

export type Entry =
  | ({ readonly type: "call" } & Call)
  | { readonly type: "watching"; readonly prefix: string; readonly revision: number }
  | { readonly type: "event"; readonly prefix: string; readonly key: string; readonly revision: number }
  | { readonly type: "attempt"; readonly id: string }
  | { readonly type: "paused" };

export class Journal {
  readonly name: string;
  readonly #file: string;

  constructor(directory: string, name: string) {
    this.name = name;
    this.#file = `${directory}/${name}.jsonl`;
    appendFileSync(this.#file, "");
  }

  add(entry: Entry): void {
    appendFileSync(this.#file, `${JSON.stringify(entry)}\n`);
  }

  entries<Type extends Entry["type"]>(type: Type): Extract<Entry, { type: Type }>[] {
    // The last line is empty, or is still being written.
    const lines = readFileSync(this.#file, "utf8").split("\n").slice(0, -1);
    return lines.map((line) => JSON.parse(line)).filter((entry) => entry.type === type);
  }

  /** A call is recorded as uncertain before it is sent, and again when it has ended. */
  calls(kind?: CallKind): Call[] {
    const latest = new Map(this.entries("call").map((call) => [call.id, call]));
    return [...latest.values()].filter((call) => kind === undefined || call.kind === kind);
  }
}

export function withOutcome(calls: readonly Call[], ...outcomes: readonly Outcome[]): Call[] {
  return calls.filter(({ outcome }) => outcomes.includes(outcome));
}
