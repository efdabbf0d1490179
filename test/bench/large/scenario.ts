/** A scenario is a store, filled once, and the rows of the table that are measured on it. */
import type { Server } from "./server.ts";
import type { Goal } from "./table.ts";

export interface Sizes {
  readonly keys: number;
  readonly gigabytes: number;
  readonly seconds: number;
  readonly nodes: number;
}

export interface Run extends Sizes {
  readonly server: Server;
  wants(row: string): boolean;
  record(label: string, value: number, goal?: Goal): void;
  note(text: string): void;
}

export interface Scenario {
  /** The names that `--only` accepts, with a description of each. */
  readonly rows: Readonly<Record<string, string>>;
  /** Default 1. */
  readonly members?: number;
  /** Mutual TLS for clients and peers. */
  readonly secure?: boolean;
  /** A generous estimate of the disk space that the larger server needs. */
  diskBytes(sizes: Sizes): number;
  measure(run: Run): Promise<void>;
}

export const GB = 1e9;
