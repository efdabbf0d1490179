import type { Duplex } from "node:stream";
import { backoffMs } from "../../base/async/backoff.ts";
import type { Clock } from "../../base/clock.ts";
import type { LogIndex, MemberId } from "../../base/ids.ts";
import type { Logger } from "../../base/logger.ts";
import type { Random } from "../../base/random.ts";
import type { TlsIdentity } from "../tls/index.ts";
import type { DialledConnection, DialOptions } from "./dial.ts";
import { FRAME_BYTES_MAX } from "./frame.ts";
import type { LocalIdentity } from "./handshake.ts";
import type { PeerObserver } from "./observer.ts";
import type { PeerKind } from "./transport.ts";

export interface HttpPeerTransportOptions {
  /** Where to accept, e.g. `http://127.0.0.1:2380`; port 0 picks a free one (see `boundUrls`). */
  readonly listenUrls: readonly string[];
  /** Shares the port with other listeners that also set this. */
  readonly reusePort?: boolean | undefined;
  /**
   * This member's own advertised URLs, for a peer that does not know this member yet and must
   * respond.
   */
  readonly advertisedPeerUrls: readonly string[];
  /** Sent to peers and compared with theirs, e.g. `3.7.1`. */
  readonly serverVersion: string;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly observer?: PeerObserver | undefined;
  /**
   * For https URLs, listened on and dialled. Without it peers are dialled as any other server is,
   * and nothing can be listened on.
   */
  readonly tls?: TlsIdentity | undefined;
  /** Where connections to peers come from, an IP address; default: the system's choice. */
  readonly localAddress?: string | undefined;
  readonly limits?: Partial<PeerTransportLimits> | undefined;
}

/** All have working defaults. */
export interface PeerTransportLimits {
  /**
   * Largest frame, in bytes; one raft message must fit, so keep it well above the largest request.
   * Default 64 MiB.
   */
  readonly frameBytesMax: number;
  /** Raft messages that wait for one peer. Default 4096. */
  readonly queueMessagesMax: number;
  /** Their bytes. Default 64 MiB. */
  readonly queueBytesMax: number;
  /** Largest body of a `request`. Default 1 MiB. */
  readonly requestBytesMax: number;
  /**
   * Initial and maximum reconnect backoff. Defaults 50 and 200 ms, to recover quickly from a
   * partition.
   */
  readonly reconnectMinMs: number;
  readonly reconnectMaxMs: number;
  /**
   * Longest wait for one attempt to connect, handshake included. Default 2000 ms. An upgrade over
   * TLS gets five times as long once TCP has connected.
   */
  readonly dialTimeoutMs: number;
  /** Each side sends something this often. Default a third of the read deadline. */
  readonly keepaliveMs: number;
  /** A connection on which nothing arrives for so long is given up. Default 5000 ms. */
  readonly readDeadlineMs: number;
  /** The same for snapshot connections, where a busy disk may take its time. Default 30,000 ms. */
  readonly snapshotSilenceMs: number;
  /** Attempts in a row without progress before a snapshot is given up. Default 4. */
  readonly snapshotAttemptsMax: number;
  /** Largest snapshot that is accepted, in bytes. Default: no limit but 2^53. */
  readonly snapshotBytesMax: number;
  /**
   * A snapshot that arrives more slowly than this on average (after a first minute) is rejected.
   * Default 64 KiB/s.
   */
  readonly snapshotBytesPerSecondMin: number;
  /** Maximum concurrent TCP connections per listener. Default 1024. */
  readonly connectionsMax: number;
}

/** A snapshot connection that is silent for this long is considered dead. */
export const SNAPSHOT_SILENCE_MS = 30_000;

export function resolveLimits(given: Partial<PeerTransportLimits> = {}): PeerTransportLimits {
  const readDeadlineMs = given.readDeadlineMs ?? 5000;
  return {
    frameBytesMax: given.frameBytesMax ?? FRAME_BYTES_MAX,
    queueMessagesMax: given.queueMessagesMax ?? 4096,
    queueBytesMax: given.queueBytesMax ?? 64 * 1024 * 1024,
    requestBytesMax: given.requestBytesMax ?? 1024 * 1024,
    reconnectMinMs: given.reconnectMinMs ?? 50,
    reconnectMaxMs: given.reconnectMaxMs ?? 200,
    dialTimeoutMs: given.dialTimeoutMs ?? 2000,
    keepaliveMs: given.keepaliveMs ?? readDeadlineMs / 3,
    readDeadlineMs,
    snapshotSilenceMs: given.snapshotSilenceMs ?? SNAPSHOT_SILENCE_MS,
    snapshotAttemptsMax: given.snapshotAttemptsMax ?? 4,
    snapshotBytesMax: given.snapshotBytesMax ?? Number.MAX_SAFE_INTEGER,
    snapshotBytesPerSecondMin: given.snapshotBytesPerSecondMin ?? 64 * 1024,
    connectionsMax: given.connectionsMax ?? 1024,
  };
}

/** Maximum concurrent requests from one member to another, enforced on both sides. */
export const REQUESTS_MAX = 1024;
/** Bytes that may wait in a socket before more are written. */
export const SOCKET_BUFFER_BYTES_MAX = 1024 * 1024;

export interface DialTarget extends Pick<DialOptions, "url" | "path" | "protocol" | "signal"> {
  readonly peer: MemberId;
  readonly stamp: string | undefined;
}

/** What the parts of one transport share. */
export interface TransportContext {
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly observer: PeerObserver;
  readonly identity: LocalIdentity;
  readonly limits: PeerTransportLimits;
  readonly advertisedPeerUrls: readonly string[];
  readonly tls: TlsIdentity | undefined;
  readonly localAddress: string | undefined;
  /** The socket is destroyed when the transport closes. */
  track(socket: Duplex): void;
  /** See `Routes`. */
  dial(target: DialTarget): Promise<DialledConnection>;
  dialBack(peer: MemberId, url: string, token: string): void;
  /** See `PeerHandlers.onOtherCluster`. */
  otherCluster(peer: MemberId, stamp: string): void;
  /** Notifies the server in a later microtask, never from inside one of its own calls. */
  unreachable(peer: MemberId): void;
  /** As `unreachable`, for a peer whose process has exited. */
  ended(peer: MemberId): void;
  /** Reports whether a peer runs holdfast or etcd. */
  found(peer: MemberId, kind: PeerKind): void;
  /** That peer cannot take the entry at `index`. */
  unsendable(peer: MemberId, index: LogIndex): void;
  /** A peer of this cluster says that this member was removed. */
  removed(by: MemberId, stamp?: string): void;
  /** A peer reports that this process is a duplicate. */
  duplicate(finding: string): void;
  /** See `PeerHandlers.stampFor`. */
  stampFor(peer: MemberId): string | undefined;
  /** Random, new with each start: distinguishes two processes with the same member id. */
  readonly instance: string;
}

/** Between half and all of the backoff, so that members do not dial each other in step. */
export function reconnectDelayMs({ limits, random }: TransportContext, retries: number): number {
  const half = Math.ceil(backoffMs(retries, limits.reconnectMinMs, limits.reconnectMaxMs) / 2);
  return half + random.below(half + 1);
}
