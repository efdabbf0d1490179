/** One sequential client for each ready replica, and what those clients have observed. */
import assert from "node:assert/strict";
import { eventually, sleep } from "../../../support/waiting.ts";
import type { Endpoint } from "./endpoint.ts";
import type { Program } from "./programs.ts";

/** Times the number of clients, so that the total load is the same at any scale. */
const THINK_MS = 40;
const SLOW_MS = 1000;

/** With the time of day, by which the event can be found in the replicas' logs. */
export function note(text: string): void {
  console.log(`${new Date().toISOString().slice(11, 23)} ${text}`);
}

export class Load {
  readonly failures: string[] = [];
  readonly #requests: Program["requests"];
  readonly #acknowledged: string[] = [];
  readonly #latenciesMs: number[] = [];
  #clients = 0;
  #sent = 0;

  constructor(requests: Program["requests"]) {
    this.#requests = requests;
  }

  /** Returns a function that drains the replica, as a load balancer does. */
  add(name: string, endpoint: Endpoint): () => Promise<void> {
    const draining = new AbortController();
    const done = this.#run(name, endpoint, draining.signal);
    return () => {
      draining.abort();
      return done;
    };
  }

  /** It waits, because a job's key appears only when the job has run. */
  async verify(endpoint: Endpoint): Promise<void> {
    const keys = [...this.#acknowledged];
    await eventually("each acknowledged write is stored once", async () => {
      const versions = await sleep(200).then(() => endpoint.versions());
      const wrong = keys.filter((key) => versions.get(key) !== 1).map((key) => `${key} was written ${versions.get(key) ?? 0} times`);
      assert.deepEqual(wrong, []);
      return true;
    });
  }

  summary(): string {
    assert(this.#acknowledged.length > 0, "no write was acknowledged");
    const sorted = [...this.#latenciesMs].sort((a, b) => a - b);
    const [median, p99, longest] = [0.5, 0.99, 1].map((share) => sorted[Math.ceil(share * sorted.length) - 1]);
    const counts = `${sorted.length} requests, ${this.failures.length} failed, ${this.#acknowledged.length} acknowledged writes`;
    return `${counts}; median ${median} ms, p99 ${p99} ms, longest pause ${longest} ms`;
  }

  async #run(name: string, endpoint: Endpoint, draining: AbortSignal): Promise<void> {
    this.#clients += 1;
    for (let count = 0; !draining.aborted; count += 1) {
      const startedMs = performance.now();
      try {
        const key = await this.#requests[count % this.#requests.length]?.(endpoint, `write-${this.#sent++}`);
        if (key !== undefined) this.#acknowledged.push(key);
      } catch (error) {
        this.failures.push(`${name}: ${error}`);
        note(`a request to ${name} failed: ${error}`);
      }
      const tookMs = Math.round(performance.now() - startedMs);
      this.#latenciesMs.push(tookMs);
      if (tookMs > SLOW_MS) note(`a request to ${name} took ${tookMs} ms`);
      await sleep(THINK_MS * this.#clients);
    }
    this.#clients -= 1;
  }
}
