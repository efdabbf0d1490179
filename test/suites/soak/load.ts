/** A mixed load whose live data stays constant. Any failed request rejects. */
import * as api from "../../../src/api/index.ts";
import { seededRandom } from "../../../src/base/random.ts";
import type { Connection } from "../../bench/grpc-client.ts";
import { inFlight } from "../../bench/in-flight.ts";
import { ALL_KEYS, compact, encode, expectCount, keyOf, noise, putOp, range, revisionOf } from "../../bench/large/requests.ts";

const KEYS = 2000;
/** Most writes go to these, so that the other keys survive many compactions. */
const HOT_KEYS = 200;
const CLIENTS = 32;
const TEXT = Buffer.from(Array.from({ length: 300 }, (_, i) => `"field${i % 70}":${i}`).join());

export class SoakLoad {
  requests = 0;
  readonly #connection: Connection;
  readonly #random = seededRandom(1);
  #revision = 0;
  #names = 0;
  #isWatching = true;

  constructor(connection: Connection) {
    this.#connection = connection;
  }

  /** Writes the live data, and opens a watch with previous values, as Kubernetes has. */
  async prepare(): Promise<void> {
    await inFlight(KEYS, CLIENTS, (key) => this.#put(key));
    const request = api.WatchRequest.create({ createRequest: api.WatchCreateRequest.create({ ...ALL_KEYS, prevKv: true }) });
    const onEnd = (): void => {
      this.#isWatching = false;
    };
    const onMessage = (message: Buffer): void => {
      if (api.WatchResponse.decode(message).canceled) onEnd();
    };
    this.#connection.open("Watch/Watch", api.WatchRequest.encode(request), onMessage, onEnd, false);
    this.requests = 0;
  }

  /** Sends requests until their total is reached, and meanwhile compacts the earlier ones. */
  async round(total: number): Promise<void> {
    const client = async (): Promise<void> => {
      while (this.requests < total) await this.#next();
    };
    await Promise.all([compact(this.#connection, this.#revision), this.#put(0), inFlight(CLIENTS, CLIENTS, client)]);
  }

  async verify(): Promise<void> {
    await expectCount(this.#connection, { key: Buffer.of(0), rangeEnd: Buffer.of(0) }, KEYS);
    if (!this.#isWatching) throw new Error("the watch has ended");
  }

  async #next(): Promise<void> {
    const dice = this.#random.below(100);
    const number = this.#random.below(KEYS);
    const key = keyOf(number);
    if (dice < 30) await this.#put(dice < 5 ? number : number % HOT_KEYS);
    else if (dice < 40) {
      const isAbsent = api.Compare.create({ key, version: 0 });
      await this.#call("KV/Txn", api.TxnRequest, { compare: [isAbsent], success: [putOp({ key })] });
    } else if (dice < 45) {
      const job = Buffer.from(`job/${++this.#names}`);
      await this.#call("KV/Put", api.PutRequest, { key: job, value: noise(200) });
      await this.#call("KV/DeleteRange", api.DeleteRangeRequest, { key: job });
    } else if (dice < 50) {
      const id = BigInt(++this.#names);
      await this.#call("Lease/LeaseGrant", api.LeaseGrantRequest, { id, ttl: 600 });
      if (dice < 48) await this.#call("KV/Put", api.PutRequest, { key: Buffer.from(`session/${id}`), lease: id });
      await this.#call("Lease/LeaseRevoke", api.LeaseRevokeRequest, { id });
    } else {
      this.requests += 1;
      await range(this.#connection, dice < 52 ? { ...ALL_KEYS, key, limit: 20 } : { key });
    }
  }

  #put(number: number): Promise<void> {
    return this.#call("KV/Put", api.PutRequest, { key: keyOf(number), value: number % 4 === 0 ? TEXT : noise((number * 37) % 2000) });
  }

  async #call<Request extends object>(method: string, type: api.MessageType<Request>, request: Partial<Request>): Promise<void> {
    this.requests += 1;
    const revision = await this.#connection.call(method, encode(type, type.create(request)), revisionOf);
    this.#revision = Math.max(this.#revision, revision);
  }
}
