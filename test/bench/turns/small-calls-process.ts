/**
 * Puts and reads one small key, over and over, in a process of its own, and tells its parent how
 * long the slowest call took.
 */

import * as api from "../../../src/api/index.ts";
import type { Call } from "../run/operations.ts";
import { type Connection, PROTOCOLS } from "../run/protocols.ts";

export type SmallCallsRequest = { readonly kind: "start"; readonly url: string } | { readonly kind: "report" };

/** Milliseconds since the last report; a call that still waits counts with what it has waited. */
export interface SmallCalls {
  readonly putMs: number;
  readonly getMs: number;
  readonly failures: number;
}

const PAUSE_MS = 2;
const key = Buffer.from("~small");

class Caller {
  readonly #connection: Connection;
  readonly #request: Buffer;
  #calledAt = 0;
  #slowestMs = 0;
  failures = 0;

  constructor(connection: Connection, request: Buffer) {
    this.#connection = connection;
    this.#request = request;
    this.#call();
  }

  #call(): void {
    this.#calledAt = performance.now();
    this.#connection.send(this.#request, (succeeded) => {
      this.#slowestMs = Math.max(this.#slowestMs, performance.now() - this.#calledAt);
      this.#calledAt = 0;
      if (!succeeded) this.failures += 1;
      setTimeout(() => this.#call(), PAUSE_MS);
    });
  }

  take(): number {
    const now = performance.now();
    const slowest = Math.max(this.#slowestMs, this.#calledAt === 0 ? 0 : now - this.#calledAt);
    this.#slowestMs = 0;
    return slowest;
  }
}

let callers: readonly Caller[] = [];

async function open(url: string, call: Call): Promise<Caller> {
  const { hostname, port, host } = new URL(url);
  return new Caller(await PROTOCOLS.grpc.open(hostname, Number(port), host, call.method), PROTOCOLS.grpc.encode(call, host));
}

async function answer(request: SmallCallsRequest): Promise<SmallCalls> {
  if (request.kind === "start") {
    callers = await Promise.all([
      open(request.url, { method: "put", request: api.PutRequest.create({ key, value: key }) }),
      open(request.url, { method: "range", request: api.RangeRequest.create({ key }) }),
    ]);
  }
  const [put, get] = callers;
  const failures = (put?.failures ?? 0) + (get?.failures ?? 0);
  return { putMs: put?.take() ?? 0, getMs: get?.take() ?? 0, failures };
}

process.on("disconnect", () => process.exit());
process.on("message", (request: SmallCallsRequest) => {
  answer(request).then(
    (calls) => process.send?.(calls),
    (error: Error) => {
      console.error(error);
      process.exit(1);
    },
  );
});
