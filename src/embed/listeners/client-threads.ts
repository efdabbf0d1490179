/**
 * The threads that serve a member's clients: all listen on the same ports, and one that dies is
 * replaced.
 */

import { pause } from "../../base/async/waiting.ts";
import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/logger.ts";
import type { Scheduler } from "../../base/scheduler/scheduler.ts";
import { realTimers } from "../../base/system/timers.ts";
import type { ListenUrl, ResolvedConfig } from "../../config/config.ts";
import type { ServerMetrics } from "../../observability/metrics/index.ts";
import type { Services } from "../../server/index.ts";
import { type GracePeriod, type HttpApp, Listener } from "../../transports/index.ts";
import type { MemberState } from "./client-messages.ts";
import { addressOf, boundUrl, byAddress } from "./client-ports.ts";
import { ClientThread } from "./client-thread.ts";

/** The delay before a thread is replaced, and between attempts. */
const AGAIN_MS = 200;
/** How often the member's state is sent to the threads. */
const POST_INTERVAL_MS = 100;

export interface ClientThreadsOptions {
  readonly count: number;
  readonly config: ResolvedConfig;
  readonly services: Services;
  readonly scheduler: Scheduler;
  readonly metrics: ServerMetrics;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly http: () => HttpApp | undefined;
  readonly authEnabled: () => boolean;
  readonly isOutOfService: () => boolean;
  readonly onBug: (error: unknown) => void;
}

export class ClientThreads {
  readonly #options: ClientThreadsOptions;
  readonly #threads = new Set<ClientThread>();
  readonly #closing = new AbortController();
  #stateTimer: NodeJS.Timeout | undefined;
  readonly #stopGathering: () => void;
  #urlGroups: readonly (readonly [ListenUrl, ...ListenUrl[]])[];
  #state: MemberState | undefined;
  #serves = false;

  constructor(options: ClientThreadsOptions) {
    this.#options = options;
    this.#urlGroups = byAddress(options.config.listen.client);
    this.#stopGathering = options.metrics.gatherFrom(async () => {
      await Promise.all([...this.#threads].map((thread) => thread.count()));
    });
  }

  /**
   * Takes the ports and returns the URLs with them. @throws the system's error for one that cannot
   * be had
   */
  async listen(): Promise<readonly string[]> {
    if (this.#options.count > 1 && !this.#options.config.listen.reusePort) await this.#requireFreePorts();
    const ports = await this.#begin("first");
    const urls = this.#urlGroups.flatMap((group, i) => group.map((url) => boundUrl(url, ports[i] as number)));
    // The others, and those that replace them, take the same.
    this.#urlGroups = this.#urlGroups.map(
      (group, i) => group.map((url) => withPort(url, ports[i] as number)) as [ListenUrl, ...ListenUrl[]],
    );
    await Promise.all(Array.from({ length: this.#options.count - 1 }, () => this.#begin("other")));
    return urls;
  }

  /** Starts serving clients. */
  serve(): void {
    this.#serves = true;
    this.#postState();
    this.#stateTimer ??= realTimers.setInterval(() => this.#postState(), POST_INTERVAL_MS).unref();
    for (const thread of this.#threads) thread.serve();
  }

  async close(grace: GracePeriod): Promise<void> {
    this.#closing.abort();
    realTimers.clearInterval(this.#stateTimer);
    await Promise.all([...this.#threads].map((thread) => thread.close(grace)));
    this.#stopGathering();
  }

  /**
   * With SO_REUSEPORT, binding would succeed even if another member has the port, and the two would
   * share each other's clients.
   */
  async #requireFreePorts(): Promise<void> {
    for (const [url] of this.#urlGroups) {
      if (url.kind !== "tcp") continue;
      const listener = new Listener((socket) => socket.destroy());
      await listener.listen(addressOf(url, this.#options.config.listen), () => undefined);
      await listener.close();
    }
  }

  /** Only the first listens on socket files, which cannot be shared. */
  async #begin(which: "first" | "other"): Promise<readonly number[]> {
    const { config, count, logger, metrics, authEnabled, isOutOfService, ...rest } = this.#options;
    const { injected, ...plain } = config;
    const thread = new ClientThread({
      ...rest,
      logger,
      config: plain,
      urlGroups: which === "first" ? this.#urlGroups : this.#urlGroups.filter(([url]) => url.kind === "tcp"),
      shared: count > 1,
      logs: injected.logger !== undefined,
      // Calls would fail until the next interval.
      onCall: () => {
        if (isOutOfService() !== this.#state?.isOutOfService) this.#postState();
      },
      onCounts: (counts) => metrics.addServed(counts),
    });
    this.#threads.add(thread);
    const ports = await thread.listening.catch((error: unknown) => {
      this.#threads.delete(thread);
      throw error;
    });
    if (this.#state !== undefined) thread.setState(this.#state);
    if (this.#serves) thread.serve();
    void thread.ended.then((error) => {
      this.#threads.delete(thread);
      if (this.#closing.signal.aborted) return;
      logger.error({ error: error.message }, "a thread that serves clients has exited; starting a replacement");
      void this.#replace(which);
    });
    return ports;
  }

  async #replace(which: "first" | "other"): Promise<void> {
    const { signal } = this.#closing;
    while (!signal.aborted) {
      try {
        await pause(this.#options.clock, AGAIN_MS, signal);
        await this.#begin(which);
        return;
      } catch (error) {
        if (!signal.aborted) this.#options.logger.warn({ error: String(error) }, "cannot start a thread that serves clients; trying again");
      }
    }
  }

  #postState(): void {
    const { health } = this.#options.services;
    const state = {
      leader: health.leader(),
      isLearner: health.isLearner(),
      outage: health.outage(),
      defragmenting: health.defragmenting(),
      authEnabled: this.#options.authEnabled(),
      isOutOfService: this.#options.isOutOfService(),
    };
    const before = this.#state;
    if (before !== undefined && (Object.keys(state) as (keyof MemberState)[]).every((name) => state[name] === before[name])) return;
    this.#state = state;
    for (const thread of this.#threads) thread.setState(state);
  }
}

function withPort(url: ListenUrl, port: number): ListenUrl {
  return url.kind === "unix" ? url : { ...url, port };
}
