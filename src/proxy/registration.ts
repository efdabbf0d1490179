/**
 * `--resolver-prefix`: the proxy registers its address in the cluster under a lease, and watches
 * the registrations of other proxies. Keys and values use the format of etcd's naming package,
 * which Go programs use to resolve endpoints.
 */
import { addAbortListener, removeAbortListener } from "../base/async/abort-listeners.ts";
import { pause } from "../base/async/waiting.ts";
import type { Clock } from "../base/clock.ts";
import type { Logger } from "../base/logger.ts";
import type { EtcdClient } from "../client/client.ts";
import type { Lease } from "../client/leases/lease.ts";
import type { View } from "../client/watches/view.ts";
import type { ProxyMember } from "./cluster.ts";

export interface RegistrationOptions {
  /** A client of the proxy's own services. */
  readonly client: EtcdClient;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly prefix: string;
  readonly self: ProxyMember;
  readonly ttlSeconds: number;
}

const RETRY_MS = 1000;
const CLOSE_MS = 1000;

export class Registration {
  readonly #options: RegistrationOptions;
  readonly #closing = new AbortController();
  readonly #running: Promise<unknown>;
  #lease: Lease | undefined;
  #others: View | undefined;

  constructor(options: RegistrationOptions) {
    this.#options = options;
    this.#running = Promise.all([this.#register(), this.#watch()]);
  }

  /** The currently registered proxies, including this one. */
  get proxies(): readonly ProxyMember[] {
    if (this.#others?.isCurrent !== true) return [];
    return this.#others.list().flatMap(({ value }) => readProxy(value) ?? []);
  }

  /** Deregisters this proxy. */
  async close(): Promise<void> {
    this.#closing.abort();
    this.#others?.close();
    try {
      // If the cluster is unreachable, the lease expires by itself.
      await this.#lease?.close({ timeoutMs: CLOSE_MS });
    } catch (error) {
      this.#options.logger.warn({ error: (error as Error).message }, "failed to deregister the proxy; the entry expires with its lease");
    }
    await this.#running;
  }

  async #register(): Promise<void> {
    const { client, logger, prefix, self, ttlSeconds } = this.#options;
    const value = JSON.stringify({ Op: 0, Addr: self.address, Metadata: JSON.stringify({ name: self.name }) });
    await this.#keepRunning("failed to create a session", async (signal) => {
      const lease = await client.lease({ ttlSeconds, signal });
      this.#lease = lease;
      await client.put(`${prefix}/${self.address}`, value, { lease: lease.id, signal });
      logger.info({ addr: self.address, "lease-ttl": ttlSeconds }, "registered session with lease");
      await aborted(lease.lost, signal);
      if (!signal.aborted)
        logger.warn({}, "session expired; possible network partition or server restart; creating a new session to rejoin");
    });
  }

  async #watch(): Promise<void> {
    await this.#keepRunning("failed to establish endpoint watch", async (signal) => {
      const view = this.#options.client.view(`${this.#options.prefix}/`, { prefix: true, requireLeader: false });
      this.#others = view;
      await view.ready;
      const error = await view.ended;
      if (!signal.aborted) throw error;
    });
  }

  /** Restarts `work` whenever it ends, until the proxy closes. */
  async #keepRunning(problem: string, work: (signal: AbortSignal) => Promise<void>): Promise<void> {
    const { clock, logger } = this.#options;
    const { signal } = this.#closing;
    while (!signal.aborted) {
      try {
        await work(signal);
      } catch (error) {
        if (!signal.aborted) logger.warn({ error: (error as Error).message }, problem);
      }
      // The pause rejects on abort, which also ends the loop.
      await pause(clock, RETRY_MS, signal).catch(() => undefined);
    }
  }
}

/** Returns undefined if the value is not a registration. */
function readProxy(value: string): ProxyMember | undefined {
  try {
    const { Addr: address, Metadata: metadata } = JSON.parse(value) as { Addr?: unknown; Metadata?: unknown };
    const { name = "" } = JSON.parse(String(metadata)) as { name?: unknown };
    return typeof address === "string" ? { name: String(name), address } : undefined;
  } catch {
    return undefined; // Not a registration.
  }
}

/** Resolves when any of the signals is aborted. */
function aborted(...signals: readonly AbortSignal[]): Promise<void> {
  return new Promise((resolve) => {
    const end = (): void => {
      for (const signal of signals) removeAbortListener(signal, end);
      resolve();
    };
    for (const signal of signals) addAbortListener(signal, end);
    if (signals.some((signal) => signal.aborted)) end();
  });
}
