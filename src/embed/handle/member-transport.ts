/**
 * What `MemberHandle` needs from the place where a member runs. `../transports` implements it for
 * this thread, for a worker thread, and for a member that several processes share.
 *
 * A transport only reports the member's state. The handle derives the lifecycle from it.
 */
import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/logger.ts";
import type { Channel, Credentials } from "../../client/index.ts";
import type { ServerMetrics } from "../../observability/metrics/index.ts";
import type { Intent, Server, ServerFailedError, Services } from "../../server/index.ts";
import type { WorkerAccess } from "./etcd-server.ts";

export interface MemberTransport {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly connection: Connection;
  readonly services: Services;
  /** These two throw if the member runs in another thread or process. */
  readonly metrics: ServerMetrics;
  readonly server: Server;

  /** Undefined until the member is known. The last value remains after the member has stopped. */
  readonly identity: MemberIdentity | undefined;
  readonly leader: string | undefined;
  readonly isLeader: boolean;
  /** The handle ignores it after a failure, and after `close`. */
  readonly status: ServingStatus;
  /** Why the member cannot serve, if the transport knows. */
  readonly waitingFor: string | undefined;

  /** Called at most once. Resolves before the member is ready. `close` follows a rejection. */
  start(): Promise<void>;
  /** See `Server.handOver`. Absent if `close` hands over by itself. */
  handOver?(intent: Intent, withinMs: number): Promise<boolean>;
  /** Called once, in any state. Cancels a pending start, and releases everything. */
  close(): Promise<void>;
}

/** A transport receives these in its constructor. It calls none of them before `start`. */
export interface MemberEvents {
  /** The member serves requests. Only the first call has an effect. */
  onReady(): void;
  /** `ready` must reject with `error`. The member may keep running. */
  onNotReady(error: unknown): void;
  /** The member has stopped permanently, and not because of `close`. */
  onFailed(failure: ServerFailedError): void;
  onLeaderChanged(leader: string): void;
  onWarning(code: string, text: string): void;
}

export type ServingStatus = "starting" | "ready" | "waiting";

/** Threads and processes of the previous release read these fields. */
export interface MemberIdentity {
  readonly name: string;
  /** It changes when the member joins again. */
  readonly id: string;
  readonly clusterId: string;
  readonly clientUrls: readonly string[];
  readonly peerUrls: readonly string[];
  readonly workerAccess: WorkerAccess | undefined;
}

/** How the handle's client calls the member. */
export interface Connection {
  readonly channel: Channel;
  /** Other processes call the member too, and it may run in one of them. */
  readonly isShared: boolean;
  /** Of a shared member. */
  readonly dataDirectory?: string;
  readonly credentials?: Credentials | undefined;
  /** Rethrows the error of a call, with the limit that the call hit. */
  readonly explain: (error: unknown) => never;
}
