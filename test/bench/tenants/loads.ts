import type { Credentials } from "../../support/requests.ts";

/** What the neighbour does, in this order. The pages and the deletion use the keys of the writes. */
export const LOADS = {
  quiet: "is quiet",
  txns: "writes transactions of 20 small puts from 200 clients",
  pages: "lists pages of 500 from 100 clients",
  large: "puts 32 KB from 200 clients",
  deletion: "deletes all its keys",
} as const;
export type Load = keyof typeof LOADS;

export interface NeighbourOrder {
  readonly load: Load;
  readonly url: string;
  readonly credentials: Credentials;
  readonly seconds: number;
  /** The load lasts for this many measurements, each with its own warm-up and result. */
  readonly phases: number;
}

export interface NeighbourResult {
  readonly perSecond: number;
  readonly failed: number;
}
