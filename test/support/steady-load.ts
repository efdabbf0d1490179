/**
 * Clients that go on whatever happens to the members: one writes, one watches everything, one holds
 * a lease. At the end what was acknowledged must be in the history, at its revision and once, and
 * the history in order.
 */
import { grpc } from "../../src/client/grpc/index.ts";
import { createClient, type EtcdClient, type Lease } from "../../src/client/index.ts";
import type { Login } from "./etcd-contents.ts";
import { eventually, sleep } from "./waiting.ts";

const PREFIX = "load/";
const HELD = "held by a lease";
const EXPIRING = "held by nobody";
/** Beginnings of all keys that it writes. */
export const STEADY_KEYS: readonly string[] = [PREFIX, HELD, EXPIRING];
const LEASE_SECONDS = 20;
const KEYS = 50;
/** Between two writes. */
const PAUSE_MS = 5;

interface Seen {
  readonly revision: number;
  readonly value: string;
}

export class SteadyLoad implements AsyncDisposable {
  readonly #client: EtcdClient;
  readonly #lease: Lease;
  readonly #stop = new AbortController();
  /** By value. */
  readonly #acknowledged = new Map<string, number>();
  readonly #seen: Seen[] = [];
  readonly #work: Promise<unknown>[];
  #longestMs = 0;

  static async start(endpoints: readonly string[], credentials: Login): Promise<SteadyLoad> {
    const client = createClient({ endpoints, transport: grpc(), credentials });
    const from = await client.revision();
    const lease = await client.leases.open({ ttlSeconds: LEASE_SECONDS });
    await client.put(HELD, "alive", { lease: lease.id });
    return new SteadyLoad(client, lease, from + 1);
  }

  private constructor(client: EtcdClient, lease: Lease, fromRevision: number) {
    this.#client = client;
    this.#lease = lease;
    this.#work = [this.#watch(fromRevision), this.#write()];
  }

  /**
   * The longest time that a write has taken since this was asked before; one that still waits is
   * counted by whoever asks next.
   */
  takeLongestMs(): number {
    const longestMs = this.#longestMs;
    this.#longestMs = 0;
    return longestMs;
  }

  /** Resolves when so many more writes have been acknowledged. */
  async more(writes: number): Promise<void> {
    const wanted = this.#acknowledged.size + writes;
    // The deadline is for each step, so that it detects a stall and not a slow machine.
    while (this.#acknowledged.size < wanted) {
      const next = Math.min(wanted, this.#acknowledged.size + 50);
      await eventually(`write ${next} of ${wanted} is acknowledged`, () => this.#acknowledged.size >= next, 120_000);
    }
  }

  /** As operators do, a little behind the present. */
  async compact(): Promise<void> {
    const seen = this.#seen.at(-Math.floor(KEYS / 2));
    if (seen !== undefined) await this.#client.compact(seen.revision);
  }

  /**
   * A key whose lease nobody renews: whoever leads has to end it, so that it is gone everywhere.
   */
  async expire(): Promise<void> {
    const { id } = await this.#client.leases.grant({ ttlSeconds: 1 });
    await this.#client.put(EXPIRING, "for a moment", { lease: id });
    await eventually("the lease has ended", async () => (await this.#client.get(EXPIRING)) === undefined);
  }

  /** Ends the load and compares. @throws what is wrong */
  async check(): Promise<void> {
    const alarms = await this.#client.maintenance.alarms();
    if (alarms.length > 0) throw new Error(`there are alarms: ${JSON.stringify(alarms, (_, value) => String(value))}`);
    if (this.#lease.lost.aborted) throw new Error(`the lease was lost: ${this.#lease.lost.reason}`);
    if ((await this.#client.get(HELD))?.value !== "alive") throw new Error("the key of the lease is gone");
    this.#stop.abort();
    await this.#work[1];
    const last = Math.max(...this.#acknowledged.values());
    await eventually("the watcher has seen everything", () => (this.#seen.at(-1)?.revision ?? 0) >= last);
    const values = new Map<string, number>();
    let before = 0;
    for (const { revision, value } of this.#seen) {
      if (revision <= before) throw new Error(`revision ${revision} was told after ${before}`);
      if (values.has(value)) throw new Error(`${value} was written twice`);
      values.set(value, revision);
      before = revision;
    }
    for (const [value, revision] of this.#acknowledged) {
      if (values.get(value) !== revision) throw new Error(`${value} was acknowledged at ${revision} and told at ${values.get(value)}`);
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort();
    await this.#client.close();
    await Promise.allSettled(this.#work);
  }

  async #write(): Promise<void> {
    for (let i = 0; !this.#stop.signal.aborted; i += 1) {
      const value = `value ${i}`;
      const startMs = performance.now();
      try {
        const { revision } = await this.#client.put(`${PREFIX}${i % KEYS}`, value);
        this.#acknowledged.set(value, revision);
      } catch {
        // Its outcome is unknown. The next one has a value of its own.
      }
      this.#longestMs = Math.max(this.#longestMs, performance.now() - startMs);
      await sleep(PAUSE_MS);
    }
  }

  async #watch(fromRevision: number): Promise<void> {
    for await (const { events } of this.#client.watch(PREFIX, { prefix: true, fromRevision })) {
      for (const event of events) if (event.type === "put") this.#seen.push({ revision: event.revision, value: event.kv.value });
    }
  }
}
