/** What all services of a run share: time, chance, the network, DNS and the verdict. */

import { Dice, seedFor } from "../sim/dice.ts";
import type { ExclusionName } from "../sim/exclusions.ts";
import type { FaultyBucket } from "../sim/faulty-bucket.ts";
import { Scheduler } from "../sim/scheduler.ts";
import { TraceHash } from "../sim/trace.ts";
import { Violation } from "../sim/violation.ts";
import { Container, type Host } from "./system/container.ts";
import { Dns } from "./system/dns.ts";
import { Network } from "./system/network.ts";

/** No wait may last longer. It covers the 30 s after which a dead member is removed. */
export const PROGRESS_MS = 90_000;
const POLL_MS = 25;

export class World {
  readonly hash = new TraceHash();
  readonly scheduler = new Scheduler(this.hash);
  readonly dice: Dice;
  readonly network: Network;
  readonly dns: Dns;
  readonly counts: Record<string, number> = {};
  /** The service that uses each cluster id. */
  readonly clusterOwners = new Map<string, string>();
  deploy = { number: 0, scenario: "first deployment" };
  /** The slowest read or write during graceful operations. */
  longestPause = { ms: 0, deploy: 0 };
  /** Every backup URL names this one, unless a host has its own. */
  bucket: FaultyBucket | undefined;
  violation: Violation | undefined;
  readonly #traceFrom: number | undefined;

  constructor(seed: number, traceFrom: number | undefined) {
    this.dice = new Dice(seedFor(seed, 0));
    this.network = new Network(new Dice(seedFor(seed, 1)));
    this.dns = new Dns(this.scheduler, new Dice(seedFor(seed, 2)));
    this.#traceFrom = traceFrom;
  }

  get now(): number {
    return this.scheduler.now;
  }

  get isTraced(): boolean {
    return this.#traceFrom !== undefined;
  }

  trace(who: string, what: string): void {
    if (this.deploy.number >= (this.#traceFrom ?? Infinity)) console.log(`${(this.now / 1000).toFixed(3)} ${who} ${what}`);
  }

  count(what: string): number {
    this.counts[what] = (this.counts[what] ?? 0) + 1;
    return this.counts[what];
  }

  /** Records that the orchestrator has left out a step that would need an operator. */
  avoid(exclusion: ExclusionName): void {
    this.count(`avoided ${exclusion}`);
  }

  violate(check: string, detail: string): void {
    const { number, scenario } = this.deploy;
    this.violation ??= new Violation(check, `${detail} (deploy ${number}, ${scenario}, at ${(this.now / 1000).toFixed(3)} s)`);
  }

  fail(error: unknown): void {
    this.violate("uncaught", error instanceof Error ? (error.stack ?? error.message) : String(error));
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.scheduler.after(ms, resolve));
  }

  /** Runs an operator's tool on a host whose replica is down. */
  async runTool(host: Host, tool: (container: Container) => Promise<unknown>): Promise<void> {
    const container = new Container(this, host);
    container.spawn(() => tool(container).then(() => container.after(0, () => container.end("kill"))));
    await this.until(
      () => container.dead,
      () => `the tool on ${host.name} has not finished`,
    );
  }

  /** `obstacle` describes the state if the wait fails. */
  async until(isDone: () => boolean, obstacle: () => string): Promise<void> {
    const startedMs = this.now;
    while (!isDone()) {
      if (this.now - startedMs > PROGRESS_MS) this.violate("D5", `no progress for ${PROGRESS_MS / 1000} s: ${obstacle()}`);
      await this.sleep(POLL_MS);
    }
  }
}
