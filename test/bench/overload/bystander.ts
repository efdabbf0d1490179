/** A quiet client with a lease, and a liveness probe. Neither waits for its earlier calls. */
import { get as getHttp } from "node:http";
import { get as getHttps } from "node:https";
import * as api from "../../../src/api/index.ts";
import { credentialsFor } from "../../support/requests.ts";
import { Connection } from "../grpc-client.ts";
import { DEADLINE_MS } from "./noise.ts";

const CALL_INTERVAL_MS = 20;
const LEASE = { id: 7n, ttl: 3 };
/** The default timeout of Kubernetes. It is also the interval here. */
const PROBE_MS = 1000;
const KEY = Buffer.from("/quiet");

export interface Call {
  readonly startMs: number;
  /** The deadline, unless it has succeeded. */
  ms: number;
}

export class Bystander implements Disposable {
  readonly calls: Call[] = [];
  failedProbes = 0;
  readonly #url: string;
  readonly #connection: Connection;
  readonly #timers: NodeJS.Timeout[] = [];

  constructor(url: string) {
    this.#url = url;
    this.#connection = new Connection(url, credentialsFor(url), { timeoutMs: DEADLINE_MS });
  }

  async start(): Promise<void> {
    await this.#connection.call("Lease/LeaseGrant", api.LeaseGrantRequest.encode(LEASE), () => undefined);
    this.#timers.push(
      setInterval(() => void this.#putOrGet(), CALL_INTERVAL_MS),
      setInterval(() => void this.keepsLease(), (1000 * LEASE.ttl) / 3),
      setInterval(() => this.#probe(), PROBE_MS),
    );
  }

  keepsLease(): Promise<boolean> {
    const isAlive = (response: Buffer): boolean => api.LeaseKeepAliveResponse.decode(response).ttl > 0;
    return this.#connection.call("Lease/LeaseKeepAlive", api.LeaseKeepAliveRequest.encode(LEASE), isAlive).catch(() => false);
  }

  [Symbol.dispose](): void {
    for (const timer of this.#timers) clearInterval(timer);
    this.#connection[Symbol.dispose]();
  }

  async #putOrGet(): Promise<void> {
    const call: Call = { startMs: performance.now(), ms: DEADLINE_MS };
    const isPut = this.calls.push(call) % 2 === 0;
    const request = isPut
      ? api.PutRequest.encode(api.PutRequest.create({ key: KEY }))
      : api.RangeRequest.encode(api.RangeRequest.create({ key: KEY }));
    call.ms = await this.#connection
      .call(isPut ? "KV/Put" : "KV/Range", request, () => performance.now() - call.startMs)
      .catch(() => DEADLINE_MS);
  }

  #probe(): void {
    const credentials = credentialsFor(this.#url);
    const options = { ...credentials, agent: false, signal: AbortSignal.timeout(PROBE_MS) };
    (credentials === undefined ? getHttp : getHttps)(`${this.#url}/livez`, options, (response) => {
      if (response.resume().statusCode !== 200) this.failedProbes += 1;
    }).on("error", () => void this.failedProbes++);
  }
}
