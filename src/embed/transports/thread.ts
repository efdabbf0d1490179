/**
 * Reaches a member in a worker thread, which runs `../thread/serve-program.ts`. Calls cross a link
 * in shared memory, and the member's state arrives in messages.
 */

import type { Worker } from "node:worker_threads";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import { type Logger, silentLogger } from "../../base/logger.ts";
import { systemClock } from "../../base/system/clock.ts";
import { largerHeapMiB } from "../../base/system/heap-size.ts";
import { ConfigError, type EtcdConfig, resolveConfig } from "../../config/config.ts";
import type { ServerMetrics } from "../../observability/metrics/index.ts";
import { type Intent, type Server, ServerFailedError, type Services } from "../../server/index.ts";
import type { Connection, MemberEvents, MemberIdentity, MemberTransport, ServingStatus } from "../handle/member-transport.ts";
import { limitExplainer } from "../handle/program-errors.ts";
import type { InternalStartOptions } from "../instance/start-options.ts";
import { linkedServices, ThreadChannel } from "../link/channel.ts";
import { errorFrom } from "../link/errors.ts";
import { BELL, Link, linkMemory } from "../link/link.ts";
import { startThread } from "../link/thread-program.ts";
import type { FromThread, ThreadStart, ToThread } from "./thread-messages.ts";

/** Options that cannot be passed to a worker thread. */
const OWN_THREAD_ONLY = ["clock", "random", "disk", "transport", "defer", "passwords"] as const;

export class ThreadTransport implements MemberTransport {
  readonly clock = systemClock();
  readonly logger: Logger;
  readonly connection: Connection;
  readonly services: Services;
  readonly metrics = onlyHere<ServerMetrics>("metrics", { text: () => this.#metricsText() });
  readonly server = onlyHere<Server>("server", {});
  identity: MemberIdentity | undefined;
  leader: string | undefined;
  isLeader = false;
  status: ServingStatus = "starting";
  /** The thread logs the reason itself. */
  readonly waitingFor = undefined;
  readonly #events: MemberEvents;
  readonly #onWaiting: InternalStartOptions["onWaiting"];
  readonly #threadStart: ThreadStart;
  readonly #heapMiB: number | undefined;
  readonly #link: Link;
  readonly #channel: ThreadChannel;
  readonly #started = Promise.withResolvers<void>();
  readonly #handedOver = Promise.withResolvers<boolean>();
  readonly #metricsRequests = new Map<number, PromiseWithResolvers<string>>();
  #lastMetrics = 0;
  /** Set while the thread runs. */
  #worker: Worker | undefined;
  #exited: Promise<void> | undefined;
  #isClosing = false;

  /** @throws ConfigError */
  constructor({ thread: _, ...config }: EtcdConfig, options: InternalStartOptions, events: MemberEvents) {
    const given = OWN_THREAD_ONLY.filter((name) => config[name] !== undefined);
    if (given.length > 0) {
      throw new ConfigError(
        given.map((name) => ({ setting: name, message: `${name} cannot be given to a member in a thread of its own` })),
      );
    }
    const { logger, ...rest } = config;
    // Validate here, so that errors are the same as without a thread.
    const { server, memory: budget } = resolveConfig(rest);
    const { lockTimeoutMs, readyTimeoutMs, servesWorkers, join, onWaiting } = options;
    const memory = linkMemory();
    this.logger = logger ?? silentLogger;
    this.#events = events;
    this.#onWaiting = onWaiting;
    this.#threadStart = { memory, config: rest, logs: logger !== undefined, lockTimeoutMs, readyTimeoutMs, servesWorkers, join };
    this.#heapMiB = largerHeapMiB(server.quotaBackendBytes, budget.limitBytes);
    this.#link = new Link(
      "caller",
      memory,
      () => this.#post(BELL),
      (kind, call, _target, body, extra, ms) => this.#channel.onFrame(kind, call, body, extra, ms),
    );
    this.#channel = new ThreadChannel("member", this.#link);
    this.connection = { channel: this.#channel, isShared: false, explain: limitExplainer(server) };
    this.services = { ...linkedServices(this.#channel), health: onlyHere("services.health", {}) };
  }

  async start(): Promise<void> {
    const worker = startThread(this.#threadStart, this.#heapMiB === undefined ? {} : { maxOldGenerationSizeMb: this.#heapMiB });
    this.#worker = worker;
    worker.on("message", (message: FromThread) => this.#onMessage(message));
    // An uncaught error terminates the thread.
    worker.on("error", (error: Error) =>
      this.#onEnd(new ServerFailedError("invariant", `the member's thread failed: ${error.message}`, { cause: error })),
    );
    // Not `once` of node:events, which rejects at "error".
    const exit = new Promise((resolve) => worker.once("exit", resolve));
    this.#exited = exit.then(() => this.#onEnd(new ServerFailedError("invariant", "the member's thread has exited")));
    await this.#started.promise;
  }

  handOver(intent: Intent, withinMs: number): Promise<boolean> {
    this.#post({ to: "hand-over", intent, withinMs });
    return this.#handedOver.promise;
  }

  async close(): Promise<void> {
    this.#isClosing = true;
    // Calls that the program has made before must arrive first.
    await Promise.race([this.#link.sent(), this.#exited]);
    this.#post({ to: "close" });
    await this.#exited;
  }

  #post(message: ToThread): void {
    this.#worker?.postMessage(message);
  }

  #onMessage(message: FromThread): void {
    if (message === BELL) {
      this.#link.woken();
      return;
    }
    switch (message.is) {
      case "started":
        this.identity = message.facts;
        this.#started.resolve();
        return;
      case "refused":
        this.#started.reject(errorFrom(message.error));
        return;
      case "ready":
        this.#events.onReady();
        return;
      case "not-ready":
        this.#events.onNotReady(errorFrom(message.error));
        return;
      case "failed":
        this.#events.onFailed(errorFrom(message.error) as ServerFailedError);
        return;
      case "status":
        this.identity &&= { ...this.identity, id: message.id, clusterId: message.clusterId };
        if (message.status === "ready" || message.status === "waiting") this.status = message.status;
        return;
      case "leader":
        this.leader = message.leader;
        this.isLeader = message.isLeader;
        if (message.changed && message.leader !== undefined) this.#events.onLeaderChanged(message.leader);
        return;
      case "warning":
        this.#events.onWarning(message.code, message.text);
        return;
      case "waiting":
        this.#onWaiting?.(message.reason);
        return;
      case "handed-over":
        this.#handedOver.resolve(message.hasLeft);
        return;
      case "log":
        this.logger[message.level](message.fields, message.message);
        return;
      case "metrics":
        this.#metricsRequests.get(message.call)?.resolve(message.text);
        this.#metricsRequests.delete(message.call);
        return;
      default:
        message satisfies never;
    }
  }

  /** Ends everything that waits for the thread. */
  #onEnd(error: ServerFailedError): void {
    this.#worker = undefined;
    this.#link.readLast();
    this.#channel.end(this.#isClosing ? "the member is closed" : error.message);
    for (const pending of [this.#started, ...this.#metricsRequests.values()]) pending.reject(error);
    this.#handedOver.resolve(false);
    if (!this.#isClosing) this.#events.onFailed(error);
  }

  #metricsText(): Promise<string> {
    if (this.#worker === undefined) return Promise.reject(new Error("the member has stopped"));
    this.#lastMetrics += 1;
    const pending = Promise.withResolvers<string>();
    this.#metricsRequests.set(this.#lastMetrics, pending);
    this.#post({ to: "metrics", call: this.#lastMetrics });
    return pending.promise;
  }
}

/**
 * A proxy for objects that exist only in the member's thread. Accessing a property throws an error
 * that names it, instead of returning undefined.
 */
function onlyHere<T extends object>(what: string, known: Partial<T>): T {
  return new Proxy(known, {
    get(target, name) {
      // Promises and printing look for these.
      if (typeof name === "symbol" || name === "then" || name in target) return target[name as keyof typeof target];
      const message = `${what}.${name} is in the member's own thread, and cannot be reached from here`;
      throw new EtcdError("in-another-thread", GrpcCode.FailedPrecondition, message);
    },
  }) as T;
}
