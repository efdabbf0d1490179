/**
 * The object that `startEtcd` and `joinCluster` return, wherever the member runs. It owns the
 * lifecycle, and reaches the member through a {@link MemberTransport}.
 *
 *     starting ──► ready ◄──► waiting     reported by the transport
 *     any of these ──► failed             `onFailed`
 *     any status ──► closing ──► closed   `close()`
 */

import { rpcError } from "../../api/index.ts";
import { addAbortListener, removeAbortListener } from "../../base/async/abort-listeners.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import { createClient, type EtcdClient } from "../../client/index.ts";
import type { Intent, ServerFailedError, Services } from "../../server/index.ts";
import { embeddingOf, sharedEmbeddingOf } from "./embedding.ts";
import type { EtcdServer, EtcdStatus, StartOptions, WorkerAccess } from "./etcd-server.ts";
import { finishingChannel } from "./finishing-channel.ts";
import { LeaderChanges } from "./leader-changes.ts";
import type { MemberEvents, MemberIdentity, MemberTransport } from "./member-transport.ts";
import { explainingChannel } from "./program-errors.ts";
import { readyWithin } from "./ready.ts";

export interface HandleOptions extends Pick<StartOptions, "signal" | "readyTimeoutMs" | "onWarning"> {
  /** The signal applies until the member is ready, and not only until the transport has started. */
  readonly abortsUntilReady?: boolean;
  /** Maps the errors that the transport reports. It must change a failure in place. */
  readonly reword?: ((error: unknown) => unknown) | undefined;
}

export class MemberHandle<Transport extends MemberTransport = MemberTransport> implements EtcdServer {
  readonly failed: Promise<ServerFailedError>;
  readonly client: EtcdClient;
  readonly services: Services;
  readonly #transport: Transport;
  readonly #options: HandleOptions;
  readonly #leaderChanges = new LeaderChanges(() => this.leader);
  /** Unlike `#ready`, it has no deadline. */
  readonly #firstReady = Promise.withResolvers<void>();
  #ready = this.#firstReady.promise;
  /** Overrides the transport's status. */
  #end: "failed" | "closing" | "closed" | undefined;
  #closing: Promise<void> | undefined;

  /** Call {@link start} next. */
  constructor(createTransport: (events: MemberEvents) => Transport, options: HandleOptions) {
    const { onWarning = emitWarning, reword = (error) => error } = options;
    const failed = Promise.withResolvers<ServerFailedError>();
    this.failed = failed.promise;
    this.#options = options;
    // A program need not await `ready`.
    this.#ready.catch(() => undefined);
    this.#transport = createTransport({
      onReady: () => this.#firstReady.resolve(),
      onNotReady: (error) => this.#firstReady.reject(reword(error)),
      onFailed: (failure) => {
        reword(failure);
        this.#end ??= "failed";
        this.#firstReady.reject(failure);
        failed.resolve(failure);
      },
      onLeaderChanged: (leader) => this.#leaderChanges.changed(leader),
      onWarning: (code, text) => onWarning(code, text),
    });
    this.services = this.#transport.services;
    this.client = this.#createClient();
  }

  /** Resolves before the member is ready. Closes the handle if it rejects. */
  async start(): Promise<this> {
    const { signal, readyTimeoutMs = 0, abortsUntilReady = false } = this.#options;
    const { clock, logger } = this.#transport;
    try {
      signal?.throwIfAborted();
      const started = this.#transport.start();
      this.#closeOnAbort(signal, abortsUntilReady ? this.#ready : started);
      await started;
      signal?.throwIfAborted();
    } catch (error) {
      await this.close();
      throw signal?.aborted === true ? signal.reason : error;
    }
    this.#ready = readyWithin(readyTimeoutMs, { ready: this.#ready, notReadyReason: () => this.#transport.waitingFor, clock, logger });
    return this;
  }

  get ready(): Promise<void> {
    return this.#ready;
  }

  get status(): EtcdStatus {
    return this.#end ?? this.#transport.status;
  }

  get name(): string {
    return this.#identity.name;
  }

  get id(): string {
    return this.#identity.id;
  }

  get clusterId(): string {
    return this.#identity.clusterId;
  }

  get clientUrls(): readonly string[] {
    return this.#transport.identity?.clientUrls ?? [];
  }

  get peerUrls(): readonly string[] {
    return this.#transport.identity?.peerUrls ?? [];
  }

  get workerAccess(): WorkerAccess | undefined {
    return this.#transport.identity?.workerAccess;
  }

  get leader(): string | undefined {
    return this.#transport.leader;
  }

  get isLeader(): boolean {
    return this.#transport.isLeader;
  }

  get leaderChanged(): AsyncIterable<string> {
    return this.#leaderChanges;
  }

  get metrics(): EtcdServer["metrics"] {
    return this.#transport.metrics;
  }

  get server(): EtcdServer["server"] {
    return this.#transport.server;
  }

  onLeaderChanged(listener: (leader: string) => void): () => void {
    return this.#leaderChanges.listen(listener);
  }

  async handOver(intent: Intent, withinMs: number): Promise<boolean> {
    return (await this.#transport.handOver?.(intent, withinMs)) ?? false;
  }

  close(): Promise<void> {
    if (this.#closing !== undefined) return this.#closing;
    this.#end = "closing";
    this.#closing = this.#closeTransport();
    this.#leaderChanges.end();
    // Last, because the client's listeners may call `close()` again.
    this.client.close();
    return this.#closing;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  protected get transport(): Transport {
    return this.#transport;
  }

  get #identity(): MemberIdentity {
    const { identity } = this.#transport;
    if (identity === undefined) throw new EtcdError("not-started", GrpcCode.FailedPrecondition, "the member is not ready yet");
    return identity;
  }

  #createClient(): EtcdClient {
    const { clock, connection } = this.#transport;
    const { isShared, credentials } = connection;
    const channel = finishingChannel(explainingChannel(connection.channel, connection.explain), () => this.#end === "closing");
    const embedding = isShared ? sharedEmbeddingOf(this, connection.dataDirectory) : embeddingOf(this);
    const transport = { local: !isShared, connect: () => channel, embedding };
    return createClient({ endpoints: [channel.endpoint], transport, credentials, clock });
  }

  #closeOnAbort(signal: AbortSignal | undefined, until: Promise<void>): void {
    const onAbort = (): void => {
      this.#firstReady.reject(signal?.reason);
      // The caller gets the signal's reason, and then awaits `close()` itself.
      this.close().catch(() => undefined);
    };
    const stopListening = (): void => removeAbortListener(signal, onAbort);
    addAbortListener(signal, onAbort);
    until.then(stopListening, stopListening);
  }

  async #closeTransport(): Promise<void> {
    const { waitingFor } = this.#transport;
    try {
      await this.#transport.close();
    } finally {
      this.#end = "closed";
      const cause = waitingFor === undefined ? {} : { cause: new Error(`it was not ready: ${waitingFor}`) };
      this.#firstReady.reject(rpcError("server-stopped", cause));
    }
  }
}

function emitWarning(code: string, text: string): void {
  process.emitWarning(text, { type: "HoldfastWarning", code });
}
