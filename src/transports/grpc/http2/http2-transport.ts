/**
 * The default transport: our own HTTP/2 over any byte stream.
 * docs/internals/adr/0005-http2-for-grpc.md explains why.
 */

import type { Duplex } from "node:stream";
import type { Timer } from "../../../base/clock.ts";
import { systemScheduler } from "../../../base/system/scheduler.ts";
import { closeConnections, type GracePeriod } from "../../calls/grace-period.ts";
import type { GrpcTransport, PeerIdentity, TransportOptions } from "../transport.ts";
import { Connection, type ConnectionOptions } from "./connection.ts";
import { HeldConnection } from "./held-connection.ts";

/** The maximum interval between timeout checks. */
const SWEEP_MS = 1000;
const SWEEP_MS_MIN = 10;

export function createHttp2Transport(options: TransportOptions): GrpcTransport {
  const { clock, limits } = options;
  const connections = new Set<Connection>();
  const held = new Set<HeldConnection>();
  let wasOutOfService = false;
  let sweeper: Timer | undefined;
  let closing: Promise<void> | undefined;
  let whenEmpty: (() => void) | undefined;

  const { headersMs, keepaliveIntervalMs, keepaliveTimeoutMs } = limits;
  const awaited = [headersMs, keepaliveIntervalMs, keepaliveTimeoutMs].filter((ms) => ms > 0);
  const sweepMs = Math.max(SWEEP_MS_MIN, Math.min(SWEEP_MS, ...awaited.map((ms) => ms / 2)));
  let dueMs = 0;
  const sweepLater = (): Timer => {
    dueMs = clock.monotonicMs() + sweepMs;
    return clock.timer(sweepMs, sweep);
  };
  const sweep = (): void => {
    // A client that only watches sends nothing.
    followService();
    const nowMs = clock.monotonicMs();
    // After a pause of the process, skip the timeout checks until pending input has been read.
    if (nowMs - dueMs < sweepMs) for (const connection of connections) connection.sweep(nowMs);
    sweeper = connections.size > 0 ? sweepLater() : undefined;
  };

  /**
   * Every change ends the open connections. At the start of an outage, that moves their clients to
   * other members. At its end, it clears the mark that holdfast's clients have on this member.
   */
  const followService = (): void => {
    if ((options.isOutOfService?.() ?? false) === wasOutOfService) return;
    wasOutOfService = !wasOutOfService;
    for (const connection of connections) if (!connection.isPinned) connection.drain();
    if (!wasOutOfService) for (const connection of held) connection.release();
  };

  const connectionOptions: ConnectionOptions = {
    open: options.open,
    clock,
    limits,
    budget: options.budget,
    scheduler: options.scheduler ?? systemScheduler(clock),
    beforeRead: followService,
    onBug: options.onBug,
    onClosed: (connection) => {
      connections.delete(connection);
      if (connections.size === 0) whenEmpty?.();
    },
  };

  const serve = (socket: Duplex, peer: PeerIdentity): void => {
    connections.add(new Connection(connectionOptions, socket, peer));
    sweeper ??= sweepLater();
  };

  const hold = (socket: Duplex, peer: PeerIdentity): void => {
    const connection: HeldConnection = new HeldConnection(socket, {
      clock,
      onStep: followService,
      onReleased: () => {
        held.delete(connection);
        serve(socket, peer);
      },
      onClosed: () => held.delete(connection),
    });
    held.add(connection);
    connection.start();
  };

  const close = async (grace: GracePeriod): Promise<void> => {
    for (const connection of held) connection.destroy();
    for (const connection of connections) connection.drain();
    if (connections.size > 0) {
      const empty = new Promise<void>((resolve) => {
        whenEmpty = resolve;
      });
      await closeConnections(clock, grace, connections, empty);
    }
    sweeper?.cancel();
    sweeper = undefined;
  };

  return {
    handle(socket, peer = {}) {
      if (closing !== undefined || socket.destroyed) {
        socket.destroy();
        return;
      }
      followService();
      if (wasOutOfService && peer.isPinned !== true) hold(socket, peer);
      else serve(socket, peer);
    },
    get connections() {
      return connections.size;
    },
    close(grace) {
      closing ??= close(grace);
      return closing;
    },
  };
}
