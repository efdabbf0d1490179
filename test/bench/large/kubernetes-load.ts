/**
 * The load of a Kubernetes cluster. Per 1,000 nodes it writes 100 node leases, 30 pods and 20
 * events a second. Three watchers receive every write with `prev_kv`, and one client lists the pods
 * at a page a second.
 *
 * The load is open-loop: writes arrive as a Poisson process, whether or not the server keeps up,
 * and latency counts from the scheduled time. A failed write has infinite latency.
 */
import * as api from "../../../src/api/index.ts";
import { eventually, sleep } from "../../support/waiting.ts";
import { Connection } from "../grpc-client.ts";
import { Latencies } from "../run/samples.ts";
import { mix } from "./objects/index.ts";
import { PODS, type Registry } from "./registry.ts";
import { PAGE, prefixRange, range } from "./requests.ts";

export const WRITES_PER_NODE_SECOND = 0.15;
export const P99_LIMIT_MS = 50;
const WATCHERS = 3;
const PENDING_MAX = 50_000;
const DRAIN_MS = 30_000;
const WATCH_DRAIN_MS = 5000;

export class Watcher implements Disposable {
  readonly #connection: Connection;
  isCreated = false;
  /** Of the last event. */
  revision: number;

  /** Receives the events after `revision`. */
  constructor(url: string, revision: number) {
    this.revision = revision;
    this.#connection = new Connection(url);
    const createRequest = api.WatchCreateRequest.create({ ...prefixRange("/registry/"), startRevision: revision + 1, prevKv: true });
    const onMessage = (message: Buffer): void => {
      const { created, events } = api.WatchResponse.decode(message);
      this.isCreated ||= created;
      this.revision = events.at(-1)?.kv?.modRevision ?? this.revision;
    };
    this.#connection.open(
      "Watch/Watch",
      api.WatchRequest.encode(api.WatchRequest.create({ createRequest })),
      onMessage,
      () => undefined,
      false,
    );
  }

  [Symbol.dispose](): void {
    this.#connection[Symbol.dispose]();
  }
}

export interface LoadResult {
  readonly p99Ms: number;
  readonly writes: number;
  readonly pages: number;
  /** Writes and list pages. */
  readonly failures: number;
  /** How long after the last write the watchers had every event. Infinite if they never did. */
  readonly watchLagMs: number;
}

/** Waits until the check passes or the time is up, and returns whether it passed. */
export async function within(ms: number, check: () => boolean): Promise<boolean> {
  const endMs = performance.now() + ms;
  while (!check() && performance.now() < endMs) await sleep(10);
  return check();
}

export class KubernetesLoad {
  readonly #registry: Registry;
  readonly #nodes: number;
  readonly #latencies = new Latencies();
  /** The scheduled time of each outstanding write, oldest first. */
  readonly #pending = new Map<number, number>();
  #isRunning = true;
  #slow = 0;
  #pages = 0;
  #failures = 0;

  private constructor(registry: Registry, nodes: number) {
    this.#registry = registry;
    this.#nodes = nodes;
  }

  /** Runs the load until `during` resolves, and then waits for the outstanding responses. */
  static async run(
    url: string,
    registry: Registry,
    nodes: number,
    during: (load: KubernetesLoad) => Promise<unknown>,
  ): Promise<LoadResult> {
    await registry.addNodes(nodes);
    const load = new KubernetesLoad(registry, nodes);
    const watchers = Array.from({ length: WATCHERS }, () => new Watcher(url, registry.revision));
    using lister = new Connection(url);
    try {
      await eventually("the watchers are created", () => watchers.every(({ isCreated }) => isCreated));
      void load.#write();
      void load.#list(lister);
      await during(load);
      load.#isRunning = false;
      return await load.#drain(watchers);
    } finally {
      load.#isRunning = false;
      for (const watcher of watchers) watcher[Symbol.dispose]();
    }
  }

  /** The writes that have exceeded the limit, including those that are still outstanding. */
  get slowWrites(): number {
    const limitMs = performance.now() - P99_LIMIT_MS;
    let slow = this.#slow;
    for (const dueMs of this.#pending.values()) {
      if (dueMs > limitMs) break;
      slow += 1;
    }
    return slow;
  }

  async #write(): Promise<void> {
    const meanGapMs = 1000 / (this.#nodes * WRITES_PER_NODE_SECOND);
    let dueMs = performance.now();
    for (let n = 0; this.#isRunning; await sleep(1)) {
      for (const nowMs = performance.now(); dueMs <= nowMs; n += 1) {
        this.#send(n, dueMs);
        dueMs -= meanGapMs * Math.log((mix(n, this.#nodes) + 1) / 2 ** 32);
      }
    }
  }

  #send(number: number, dueMs: number): void {
    const done = (ms: number): void => {
      this.#pending.delete(number);
      this.#latencies.add(ms);
      if (ms >= P99_LIMIT_MS) this.#slow += 1;
      if (ms === Infinity) this.#failures += 1;
    };
    this.#pending.set(number, dueMs);
    if (this.#pending.size > PENDING_MAX) {
      done(Infinity);
      return;
    }
    this.#registry.write(this.#nodes).then(
      () => done(performance.now() - dueMs),
      () => done(Infinity),
    );
  }

  /** Each page is read at the current revision, because a short run compacts during a list. */
  async #list(connection: Connection): Promise<void> {
    while (this.#isRunning) {
      const second = sleep(1000);
      try {
        const { next } = await range(connection, { ...PODS, key: this.#registry.listFrom, limit: PAGE });
        this.#registry.listFrom = next ?? PODS.key;
        this.#pages += 1;
      } catch {
        this.#failures += 1;
      }
      await second;
    }
  }

  async #drain(watchers: readonly Watcher[]): Promise<LoadResult> {
    await within(DRAIN_MS, () => this.#pending.size === 0);
    for (let n = 0; n < this.#pending.size; n += 1) this.#latencies.add(Infinity);
    const [p99Ms = 0] = this.#latencies.percentiles(99);
    const result = { p99Ms, writes: this.#latencies.count, pages: this.#pages, failures: this.#failures + this.#pending.size };
    const drainedMs = performance.now();
    const caughtUp = await within(WATCH_DRAIN_MS, () => watchers.every(({ revision }) => revision >= this.#registry.revision));
    return { ...result, watchLagMs: caughtUp ? performance.now() - drainedMs : Infinity };
  }
}
