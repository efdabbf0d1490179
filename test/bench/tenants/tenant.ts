/** Makes the calls of an API server that creates a ConfigMap and lists its namespace. */
import * as api from "../../../src/api/index.ts";
import type { Credentials } from "../../support/requests.ts";
import { sleep } from "../../support/waiting.ts";
import { Connection } from "../grpc-client.ts";
import { prefixRange, putOp, range } from "../large/requests.ts";

export const TENANT_PREFIX = "/tenant/";
const VALUE = Buffer.alloc(400, "configmap");
const OBJECTS_PER_NAMESPACE = 20;
const PAUSE_MS = 10;
const WARM_UP_ROUNDS = 300;

export class Tenant implements Disposable {
  readonly #connection: Connection;
  #objects = 0;

  constructor(url: string, credentials: Credentials) {
    this.#connection = new Connection(url, credentials);
  }

  async warmUp(): Promise<void> {
    for (let round = 0; round < WARM_UP_ROUNDS; round++) await this.#createAndList();
  }

  /** The milliseconds of each round of both calls, until `signal` aborts. A failed call rejects. */
  async latencies(signal: AbortSignal): Promise<number[]> {
    const all: number[] = [];
    do {
      const startMs = performance.now();
      await this.#createAndList();
      all.push(performance.now() - startMs);
      await sleep(PAUSE_MS);
    } while (!signal.aborted);
    return all;
  }

  [Symbol.dispose](): void {
    this.#connection[Symbol.dispose]();
  }

  async #createAndList(): Promise<void> {
    const namespace = `${TENANT_PREFIX}configmaps/${Math.floor(this.#objects / OBJECTS_PER_NAMESPACE)}/`;
    const key = Buffer.from(namespace + this.#objects++);
    const compare = [api.Compare.create({ key, target: api.CompareTarget.MOD, modRevision: 0 })];
    const request = api.TxnRequest.encode(api.TxnRequest.create({ compare, success: [putOp({ key, value: VALUE })] }));
    await this.#connection.call("KV/Txn", request, () => undefined);
    await range(this.#connection, prefixRange(namespace));
  }
}
