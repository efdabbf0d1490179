/** The objects of a Kubernetes cluster in one store, written as the API server writes them. */
import * as api from "../../../src/api/index.ts";
import type { Connection } from "../grpc-client.ts";
import { inFlight } from "../in-flight.ts";
import { event, type KubernetesObject, kindOfWrite, mix, nodeLease, pod } from "./objects/index.ts";
import { compact, encode, FILLERS, prefixRange, putOp, revisionOf, scattered } from "./requests.ts";

/** Larger transactions would inflate etcd's memory, because it keeps 5,000 Raft entries. */
const PODS_PER_TXN = 10;
const LEASES_PER_TXN = 100;
/** The API server's defaults. */
const EVENTS_PER_LEASE = 1000;
const EVENT_TTL_SECONDS = 3600;

export const PODS = prefixRange("/registry/pods/");

/** The objects of one resource, with the version and the mod revision of each. */
class Resource {
  readonly versions: number[] = [];
  readonly revisions: number[] = [];
  readonly #make: (number: number, version: number) => KubernetesObject;
  updates = 0;

  constructor(make: (number: number, version: number) => KubernetesObject) {
    this.#make = make;
  }

  get count(): number {
    return this.versions.length;
  }

  /** The next version of an object. The number `count` creates an object. */
  next(number: number): KubernetesObject {
    const version = (this.versions[number] ?? -1) + 1;
    this.versions[number] = version;
    this.revisions[number] ??= 0;
    return this.#make(number, version);
  }

  written(number: number, revision: number): void {
    this.revisions[number] = Math.max(this.revisions[number] as number, revision);
  }
}

export class Registry {
  /** Replace it after a restart of the server. */
  connection: Connection;
  /** Of the last acknowledged write. */
  revision = 0;
  /** The first key of the next page of the pod list. */
  listFrom = PODS.key;
  readonly #pods = new Resource(pod);
  readonly #leases = new Resource(nodeLease);
  #writes = 0;
  #events = 0;
  #eventLease: Promise<bigint> | undefined;

  constructor(connection: Connection) {
    this.connection = connection;
  }

  get pods(): number {
    return this.#pods.count;
  }

  /**
   * Writes pods until their keys and values add up to `bytes`. With `history`, every other write
   * updates a random earlier pod, so that old and current revisions are mixed throughout the store.
   */
  async fillPods(bytes: number, history: boolean): Promise<void> {
    let written = 0;
    await inFlight(FILLERS, FILLERS, async () => {
      while (written < bytes) {
        const first = this.pods;
        const numbers = new Set<number>();
        for (let n = 0; n < (history ? PODS_PER_TXN / 2 : PODS_PER_TXN); n += 1) {
          numbers.add(first + n);
          if (history && first > 0) numbers.add(mix(first, n) % first);
        }
        const objects = [...numbers].map((number) => this.#pods.next(number));
        for (const { key, value } of objects) written += key.length + value.length;
        await this.#putAll(this.#pods, [...numbers], objects);
      }
    });
  }

  /** Creates the node leases that do not exist yet. */
  async addNodes(nodes: number): Promise<void> {
    const leases = this.#leases;
    await inFlight(FILLERS, FILLERS, async () => {
      while (leases.count < nodes) {
        const numbers = Array.from({ length: Math.min(LEASES_PER_TXN, nodes - leases.count) }, (_, n) => leases.count + n);
        const objects = numbers.map((number) => leases.next(number));
        await this.#putAll(leases, numbers, objects);
      }
    });
  }

  async #putAll(resource: Resource, numbers: readonly number[], objects: readonly KubernetesObject[]): Promise<void> {
    const request = encode(api.TxnRequest, api.TxnRequest.create({ success: objects.map(putOp) }));
    const revision = await this.connection.call("KV/Txn", request, revisionOf);
    for (const number of numbers) resource.written(number, revision);
    this.revision = Math.max(this.revision, revision);
  }

  /** The next write of a cluster of that size. */
  write(nodes: number): Promise<void> {
    const kind = kindOfWrite(this.#writes++);
    if (kind === "event") return this.#createEvent();
    return kind === "pod" ? this.#update(this.#pods, this.pods) : this.#update(this.#leases, nodes);
  }

  async #update(resource: Resource, count: number): Promise<void> {
    const number = scattered(resource.updates++ % count, count);
    resource.written(number, await this.#guardedPut(resource.next(number), resource.revisions[number] as number));
  }

  async #createEvent(): Promise<void> {
    const number = this.#events++;
    if (this.#eventLease === undefined || number % EVENTS_PER_LEASE === 0) {
      const request = api.LeaseGrantRequest.encode({ ttl: EVENT_TTL_SECONDS, id: 0n });
      this.#eventLease = this.connection.call("Lease/LeaseGrant", request, (message) => api.LeaseGrantResponse.decode(message).id);
    }
    await this.#guardedPut({ ...event(number), lease: await this.#eventLease }, 0);
  }

  /** After a conflict it tries again with the revision that it read, like the API server. */
  async #guardedPut(put: KubernetesObject & { lease?: bigint }, modRevision: number): Promise<number> {
    const { key } = put;
    const request = api.TxnRequest.create({
      compare: [api.Compare.create({ key, target: api.CompareTarget.MOD, result: api.CompareResult.EQUAL, modRevision })],
      success: [putOp(put)],
      failure: [api.RequestOp.create({ requestRange: api.RangeRequest.create({ key }) })],
    });
    const { succeeded, header, responses } = await this.connection.call("KV/Txn", encode(api.TxnRequest, request), (message) =>
      api.TxnResponse.decode(message),
    );
    if (!succeeded) return this.#guardedPut(put, responses[0]?.responseRange?.kvs[0]?.modRevision ?? 0);
    const revision = header?.revision ?? 0;
    this.revision = Math.max(this.revision, revision);
    return revision;
  }

  compact(revision: number): Promise<void> {
    return compact(this.connection, revision);
  }
}
