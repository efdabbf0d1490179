/**
 * The program's handle for a member in a worker thread. It implements the same `EtcdServer`
 * interface.
 */

import type { Worker } from "node:worker_threads";
import { addAbortListener, removeAbortListener } from "../../base/async/abort-listeners.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import type { Logger } from "../../base/logger.ts";
import { systemClock } from "../../base/system/clock.ts";
import { largerHeapMiB } from "../../base/system/heap-size.ts";
import { type Channel, createClient, type EtcdClient } from "../../client/index.ts";
import { ConfigError, type EtcdConfig, resolveConfig } from "../../config/config.ts";
import { type Intent, ServerFailedError, type Services } from "../../server/index.ts";
import { embeddingOf } from "../handle/embedding.ts";
import type { EtcdServer, EtcdStatus, InternalStartOptions } from "../handle/etcd-server.ts";
import { LeaderChanges } from "../handle/leader-changes.ts";
import { limitExplainer } from "../handle/program-errors.ts";
import { linkedServices, ThreadChannel } from "../link/channel.ts";
import { errorFrom } from "../link/errors.ts";
import { Link, type LinkMemory, linkMemory } from "../link/link.ts";
import { startThread } from "../link/thread-program.ts";
import type { ThreadStart } from "../thread/serve-program.ts";
import { warn } from "../warning.ts";
import { BELL, type FromThread, type MemberFacts, type ToThread } from "./thread-messages.ts";

/** Options that cannot be passed to a worker thread. */
const OWN_THREAD_ONLY = ["clock", "random", "disk", "transport", "defer", "passwords"] as const;

/** @throws as `startEtcd` does */
export async function startInThread({ thread: _, ...config }: EtcdConfig, options: InternalStartOptions): Promise<EtcdServer> {
  const given = OWN_THREAD_ONLY.filter((name) => config[name] !== undefined);
  if (given.length > 0) {
    throw new ConfigError(given.map((name) => ({ setting: name, message: `${name} cannot be given to a member in a thread of its own` })));
  }
  const { logger, mutants: _unused, ...rest } = config;
  // Validate here, so that errors are the same as without a thread.
  const { server } = resolveConfig(rest);
  const memory = linkMemory();
  const start: ThreadStart = {
    memory,
    config: rest,
    logs: logger !== undefined,
    lockTimeoutMs: options.lockTimeoutMs,
    readyTimeoutMs: options.readyTimeoutMs,
    servesWorkers: options.servesWorkers,
    join: options.join,
  };
  const member = new ThreadMember(startThread(start, largerHeapMiB(server.quotaBackendBytes)), memory, logger, limitExplainer(server));
  member.onWarning = options.onWarning ?? warn;
  member.onWaiting = options.onWaiting;
  const onAbort = (): void => void member.close();
  addAbortListener(options.signal, onAbort);
  try {
    await member.started;
    options.signal?.throwIfAborted();
  } catch (error) {
    await member.close();
    throw options.signal?.aborted === true ? options.signal.reason : error;
  } finally {
    removeAbortListener(options.signal, onAbort);
  }
  return member;
}

/** The same channel, but the errors of unary calls pass through `explain`. */
function explaining(channel: Channel, explain: (error: unknown) => never): Channel {
  return {
    endpoint: channel.endpoint,
    fullDuplex: channel.fullDuplex,
    unary: (method, request, context) => channel.unary(method, request, context).catch(explain),
    stream: (method, request, context) => channel.stream(method, request, context),
    watch: (context) => channel.watch(context),
    keepAlive: (request, context) => channel.keepAlive(request, context),
    close: () => channel.close(),
  };
}

class ThreadMember implements EtcdServer {
  onWarning = warn;
  onWaiting: InternalStartOptions["onWaiting"];
  readonly started: Promise<void>;
  readonly ready: Promise<void>;
  readonly failed: Promise<ServerFailedError>;
  readonly services: Services;
  readonly metrics: EtcdServer["metrics"];
  readonly #explain: (error: unknown) => never;
  readonly #worker: Worker;
  readonly #logger: Logger | undefined;
  readonly #exited: Promise<void>;
  readonly #changes = new LeaderChanges(() => this.leader);
  readonly #metricsRequests = new Map<number, PromiseWithResolvers<string>>();
  readonly #handedOver = withResolvers<boolean>();
  #lastMetrics = 0;
  readonly #link: Link;
  readonly #channel: ThreadChannel;
  #facts: MemberFacts | undefined;
  #client: EtcdClient | undefined;
  #leader: string | undefined;
  #isLeader = false;
  #status: EtcdStatus = "starting";
  #closing: Promise<void> | undefined;
  readonly #settle: {
    readonly started: PromiseWithResolvers<void>;
    readonly ready: PromiseWithResolvers<void>;
    readonly failed: PromiseWithResolvers<ServerFailedError>;
  };

  constructor(worker: Worker, memory: LinkMemory, logger: Logger | undefined, explain: (error: unknown) => never) {
    this.#explain = explain;
    this.#worker = worker;
    this.#logger = logger;
    this.#settle = { started: withResolvers(), ready: withResolvers(), failed: withResolvers() };
    this.started = this.#settle.started.promise;
    this.ready = this.#settle.ready.promise;
    this.failed = this.#settle.failed.promise;
    for (const promise of [this.started, this.ready]) promise.catch(() => undefined);
    this.#link = new Link(
      "caller",
      memory,
      () => this.#post(BELL),
      (kind, call, _, body, extra, ms) => this.#channel.onFrame(kind, call, body, extra, ms),
    );
    this.#channel = new ThreadChannel("member", this.#link);
    worker.on("message", (message: FromThread) => this.#onMessage(message));
    // An uncaught error terminates the thread.
    worker.on("error", (error) =>
      this.#broke(new ServerFailedError("invariant", `the member's thread failed: ${error.message}`, { cause: error })),
    );
    this.#exited = new Promise((resolve) => worker.once("exit", () => resolve()));
    void this.#exited.then(() => this.#broke(new ServerFailedError("invariant", "the member's thread has exited")));
    this.services = { ...linkedServices(this.#channel), health: onlyHere("services.health", {}) };
    this.metrics = onlyHere<EtcdServer["metrics"]>("metrics", { text: () => this.#metricsText() } as Partial<EtcdServer["metrics"]>);
  }

  get name(): string {
    return this.#known.name;
  }

  get id(): string {
    return this.#known.id;
  }

  get clusterId(): string {
    return this.#known.clusterId;
  }

  get clientUrls(): readonly string[] {
    return this.#known.clientUrls;
  }

  get peerUrls(): readonly string[] {
    return this.#known.peerUrls;
  }

  get workerAccess(): MemberFacts["workerAccess"] {
    return this.#known.workerAccess;
  }

  get leader(): string | undefined {
    return this.#leader;
  }

  get isLeader(): boolean {
    return this.#isLeader;
  }

  get status(): EtcdStatus {
    return this.#status;
  }

  get leaderChanged(): AsyncIterable<string> {
    return this.#changes;
  }

  get client(): EtcdClient {
    this.#client ??= createClient({
      endpoints: [this.name],
      clock: systemClock(),
      transport: { local: true, connect: () => explaining(this.#channel, this.#explain), embedding: embeddingOf(this) },
    });
    if (this.#closing !== undefined) this.#client.close();
    return this.#client;
  }

  get server(): EtcdServer["server"] {
    return onlyHere("server", {});
  }

  onLeaderChanged(listener: (leader: string) => void): () => void {
    return this.#changes.listen(listener);
  }

  handOver(intent: Intent, withinMs: number): Promise<boolean> {
    this.#post({ to: "hand-over", intent, withinMs });
    return Promise.race([this.#handedOver.promise, this.#exited.then(() => false)]);
  }

  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  get #known(): MemberFacts {
    return this.#facts as MemberFacts;
  }

  async #close(): Promise<void> {
    this.#status = "closing";
    this.#client?.close();
    this.#changes.end();
    this.#post({ to: "close" });
    await this.#exited;
    this.#status = "closed";
  }

  #post(message: ToThread): void {
    this.#worker.postMessage(message);
  }

  #onMessage(message: FromThread): void {
    if (message === BELL) {
      this.#link.woken();
      return;
    }
    switch (message.is) {
      case "warning":
        this.onWarning(message.code, message.text);
        return;
      case "waiting":
        this.onWaiting?.(message.reason);
        return;
      case "handed-over":
        this.#handedOver.resolve(message.hasLeft);
        return;
      case "log":
        this.#logger?.[message.level](message.fields, message.message);
        return;
      case "started":
        this.#facts = message.facts;
        this.#settle.started.resolve();
        return;
      case "refused":
        this.#settle.started.reject(errorFrom(message.error));
        return;
      case "ready":
        this.#settle.ready.resolve();
        return;
      case "not-ready":
        this.#settle.ready.reject(errorFrom(message.error));
        return;
      case "failed":
        this.#settle.failed.resolve(errorFrom(message.error) as ServerFailedError);
        return;
      case "status":
        this.#facts = { ...this.#known, id: message.id };
        if (this.#closing === undefined) this.#status = message.status;
        return;
      case "leader":
        this.#leader = message.leader;
        this.#isLeader = message.isLeader;
        if (message.changed && message.leader !== undefined) this.#changes.changed(message.leader);
        return;
      case "metrics":
        this.#metricsRequests.get(message.call)?.resolve(message.text);
        this.#metricsRequests.delete(message.call);
        return;
      default:
        message satisfies never;
    }
  }

  #broke(error: ServerFailedError): void {
    this.#link.readLast();
    this.#channel.end(this.#closing === undefined ? error.message : "the member is closed");
    for (const pending of [this.#settle.started, this.#settle.ready, ...this.#metricsRequests.values()]) pending.reject(error);
    if (this.#closing !== undefined) return;
    this.#status = "failed";
    this.#settle.failed.resolve(error);
  }

  #metricsText(): Promise<string> {
    if (this.#status === "closed" || this.#status === "failed") return Promise.reject(new Error("the member has stopped"));
    this.#lastMetrics += 1;
    const pending = withResolvers<string>();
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

interface PromiseWithResolvers<T> {
  readonly promise: Promise<T>;
  readonly resolve: (value: T) => void;
  readonly reject: (error: unknown) => void;
}

/** `Promise.withResolvers`, which Node 20 does not have. */
function withResolvers<T>(): PromiseWithResolvers<T> {
  let resolve: (value: T) => void = () => undefined;
  let reject: (error: unknown) => void = () => undefined;
  const promise = new Promise<T>((...functions) => {
    [resolve, reject] = functions;
  });
  return { promise, resolve, reject };
}
