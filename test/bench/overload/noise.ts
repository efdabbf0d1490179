/** The loads of a noisy client. Each runs in a process of its own, and stops by itself. */
import { fork } from "node:child_process";
import { fileURLToPath } from "node:url";
import * as api from "../../../src/api/index.ts";
import { type Credentials, credentialsFor } from "../../support/requests.ts";
import { Connection } from "../grpc-client.ts";
import { inFlight } from "../in-flight.ts";
import { keyOf, putOp } from "../large/requests.ts";

/** The concurrency that saturates a member, and the unit of the rate. */
export const LOADS = {
  lists: { saturating: 8, unit: "lists" },
  pages: { saturating: 100, unit: "pages" },
  writes: { saturating: 500, unit: "puts" },
  watches: { saturating: 200, unit: "MB of events" },
  reconnects: { saturating: 16, unit: "connections" },
} as const;

export const DEADLINE_MS = 5000;
export const LISTED_KEYS = 20_000;
const PUTS_PER_TXN = 100;

export interface NoiseJob {
  readonly load: keyof typeof LOADS;
  readonly url: string;
  readonly concurrency: number;
  readonly seconds: number;
}

export type NoiseOrder = NoiseJob & { readonly credentials: Credentials | undefined };

export interface NoiseResult {
  /** Completed within the deadline, from the second second on. */
  readonly perSecond: number;
  readonly failed: number;
}

/** Writes the keys that the lists read. */
export async function fillForNoise(url: string): Promise<void> {
  using connection = new Connection(url);
  await inFlight(LISTED_KEYS / PUTS_PER_TXN, 4, (n) => {
    const success = Array.from({ length: PUTS_PER_TXN }, (_, i) => putOp({ key: keyOf(n * PUTS_PER_TXN + i), value: Buffer.alloc(10) }));
    return connection.call("KV/Txn", api.TxnRequest.encode(api.TxnRequest.create({ success })), () => undefined);
  });
}

export function makeNoise(job: NoiseJob): Promise<NoiseResult> {
  const program = fileURLToPath(new URL("noise-process.ts", import.meta.url));
  const child = fork(program, [], { timeout: 1000 * job.seconds + 60_000 });
  child.send({ ...job, credentials: credentialsFor(job.url) } satisfies NoiseOrder);
  return new Promise((resolve, reject) => {
    child.once("message", resolve).once("close", () => reject(new Error(`the process of the ${job.load} ended without a result`)));
  });
}
