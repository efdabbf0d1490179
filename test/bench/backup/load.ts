/** Puts over one gRPC connection, at a fixed rate or as fast as the cluster takes them. */
import { randomBytes } from "node:crypto";
import * as api from "../../../src/api/index.ts";
import { eventually, sleep } from "../../support/waiting.ts";
import { Connection } from "../grpc-client.ts";

/** Base64 of random bytes, of which every other 32 bytes repeat. It compresses to about a half. */
const POOL = Buffer.from(
  randomBytes(2 ** 22)
    .toString("base64")
    .replace(/(.{32}).{32}/g, '$1","metadata":{"namespace":"defau'),
);

function putRequest(key: string, bytes: number): api.PutRequest {
  const at = Math.floor(Math.random() * (POOL.length - bytes));
  return api.PutRequest.create({ key: Buffer.from(key), value: POOL.subarray(at, at + bytes) });
}

export interface Acknowledged {
  readonly revision: number;
  /** By `performance.now()`. */
  readonly atMs: number;
  readonly latencyMs: number;
}

export class Load implements Disposable {
  readonly #connection: Connection;

  constructor(url: string) {
    this.#connection = new Connection(url);
  }

  /** Undefined if it fails. */
  async put(key: string, bytes: number): Promise<Acknowledged | undefined> {
    const startMs = performance.now();
    const response = await this.#call(api.KvService.put, putRequest(key, bytes));
    const atMs = performance.now();
    return response && { revision: response.header?.revision ?? 0, atMs, latencyMs: atMs - startMs };
  }

  async putAll(keys: readonly string[], bytes: number): Promise<void> {
    const success = keys.map((key) => api.RequestOp.create({ requestPut: putRequest(key, bytes) }));
    await eventually("a transaction succeeds", () => this.#call(api.KvService.txn, api.TxnRequest.create({ success })));
  }

  /** Does not wait for responses before it sends more. */
  async atRate(perSecond: number, bytes: number, continues: () => boolean): Promise<Acknowledged[]> {
    const puts: Promise<Acknowledged | undefined>[] = [];
    for (const startMs = performance.now(); continues(); await sleep(1)) {
      while (puts.length < ((performance.now() - startMs) * perSecond) / 1000) puts.push(this.put(`key/${puts.length % 10_000}`, bytes));
    }
    return (await Promise.all(puts)).filter((put) => put !== undefined);
  }

  #call<Request extends object, Response extends object>(
    method: api.MethodDescriptor<Request, Response>,
    request: Request,
  ): Promise<Response | undefined> {
    return new Promise((resolve) => {
      const onMessage = (message: Buffer): void => resolve(method.response.decode(message));
      this.#connection.open(
        method.path.replace("/etcdserverpb.", ""),
        method.request.encode(request),
        onMessage,
        () => resolve(undefined),
        true,
      );
    });
  }

  [Symbol.dispose](): void {
    this.#connection[Symbol.dispose]();
  }
}

/** Runs `work` with the numbers from 0, in `clients` loops, until it returns false. */
export async function concurrently(clients: number, work: (n: number) => Promise<boolean>): Promise<void> {
  let next = 0;
  const loop = async (): Promise<void> => {
    while (await work(next++));
  };
  await Promise.all(Array.from({ length: clients }, loop));
}
