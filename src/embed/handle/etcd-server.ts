/** The public types of an embedded member. */

import type { Registry } from "prom-client";
import type { EtcdClient } from "../../client/index.ts";
import type { ServerMetrics } from "../../observability/metrics/index.ts";
import type { Intent, Server, ServerFailedError, Services } from "../../server/index.ts";

/**
 * The state of a member. Apart from "ready", "closing" and "closed":
 * - "starting": it has not served yet.
 * - "waiting": it cannot serve because the disk is full, file descriptors ran out, or it is
 *   restarting to repair damaged data. A replica of `joinCluster` also waits while it has no quorum.
 *   It recovers automatically.
 * - "failed": it stopped permanently (see `failed`) and has not been closed yet.
 */
export type EtcdStatus = "starting" | "ready" | "waiting" | "failed" | "closing" | "closed";

/** A running member. */
export interface EtcdServer {
  readonly name: string;
  /** The member ID in lower-case hex, as etcd prints it. */
  readonly id: string;
  readonly clusterId: string;
  /**
   * Resolves when the member has joined the cluster, has a leader and serves requests. Rejects if
   * it stops first, or after {@link StartOptions.readyTimeoutMs}.
   */
  readonly ready: Promise<void>;
  /**
   * Resolves with the reason if the member stops permanently by itself: a disk failure, an
   * invariant violation or its removal from the cluster. Otherwise it stays pending. A full disk or
   * a lack of file descriptors is not fatal: the member rejects requests until the resource is
   * available, then resumes.
   */
  readonly failed: Promise<ServerFailedError>;
  /** The leader's ID in hex. Undefined if no leader is known. */
  readonly leader: string | undefined;
  readonly isLeader: boolean;
  /** The member's current state. */
  readonly status: EtcdStatus;
  /**
   * An in-process client with the interface of `holdfast/client`. It uses no sockets and is closed
   * with the member.
   */
  readonly client: EtcdClient;
  /**
   * Yields the hex ID of the current leader and then of each new one, until the member is closed:
   * `for await (const leader of server.leaderChanged)`.
   */
  readonly leaderChanged: AsyncIterable<string>;
  /** Calls `listener` with the hex ID of each new leader. Returns an unsubscribe function. */
  onLeaderChanged(listener: (leader: string) => void): () => void;
  /**
   * The v3 services, called in process without sockets or encoding. The object stays the same
   * across in-process restarts.
   */
  readonly services: Services;
  /** The client URLs, with the ports that were actually bound. */
  readonly clientUrls: readonly string[];
  readonly peerUrls: readonly string[];
  /**
   * Set if the member was started with `servesWorkers`.
   * @internal
   */
  readonly workerAccess?: WorkerAccess | undefined;
  readonly metrics: MemberMetrics;
  /** @internal The current server instance. */
  readonly server: Server;
  /**
   * Transfers leadership, shuts down gracefully and releases all resources. Idempotent, and allowed
   * in any state.
   */
  close(): Promise<void>;
  /**
   * See `Server.handOver`.
   * @internal
   */
  handOver?(intent: Intent, withinMs: number): Promise<boolean>;
  [Symbol.asyncDispose](): Promise<void>;
}

/** A member's Prometheus metrics. */
export interface MemberMetrics {
  /** The text that `/metrics` serves. */
  text(): Promise<string>;
  /** The metrics as a registry of `prom-client`, to which a program can add its own. Not with `thread`. */
  readonly registry: Registry;
}

/** @internal The package's own code also sees each metric. */
export interface MemberMetrics extends ServerMetrics {}

/** All that another process needs to connect to the worker port. */
export interface WorkerAccess {
  readonly port: number;
  /** In hex. */
  readonly key: string;
}

export interface StartOptions {
  /**
   * Aborting it cancels the start, releases everything and rejects with its reason. It has no
   * effect afterwards.
   */
  readonly signal?: AbortSignal | undefined;
  /**
   * How long to wait for a data directory that another member has locked, in this or another
   * process. Default 0: fail immediately.
   */
  readonly lockTimeoutMs?: number | undefined;
  /**
   * For hot reloading: returns the member that this process already runs on the data directory, or
   * in memory under the same name. If its settings have changed, it is restarted. By default a
   * member is reused only if `NODE_ENV` is "development", it is on disk, and its settings are equal.
   */
  readonly reuse?: boolean | undefined;
  /**
   * The timeout for `ready`, counted from the start. It then rejects with `reason` "not-ready" and
   * says what the member is waiting for. The member keeps running, so close it if you give up.
   * Default 0: no timeout, and the reason is logged.
   */
  readonly readyTimeoutMs?: number | undefined;
  /**
   * Makes new files readable only by the process's user, as etcd does. This sets the process-wide
   * umask, so use it only in a process dedicated to the member.
   */
  readonly privateFiles?: boolean | undefined;
  /**
   * Gets a line of text about once a second while the start takes over a data directory of etcd.
   * Not with `thread`.
   */
  readonly onStatus?: ((status: string) => void) | undefined;
  /**
   * Called when the member approaches its quota (code `HOLDFAST_QUOTA`) or its memory limit
   * (`HOLDFAST_MEMORY`), and when that shortens its retention (`HOLDFAST_RETENTION`). Also called
   * if its existing data is in a build's output (`HOLDFAST_BUILD_OUTPUT`), during a build
   * (`HOLDFAST_BUILD_PHASE`) or without file locks (`HOLDFAST_FILE_LOCKS`). Default: emits a process
   * warning of type `HoldfastWarning`.
   */
  readonly onWarning?: ((code: string, text: string) => void) | undefined;
}
