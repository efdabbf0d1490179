/**
 * A TCP proxy that forwards each connection to one member, regardless of protocol. A member that
 * fails to accept a connection is deactivated and probed once per retry delay.
 */

import { connect, type Socket } from "node:net";
import type { Clock, Timer } from "../../base/clock.ts";
import type { Logger } from "../../base/logger.ts";
import type { Random } from "../../base/random.ts";
import { sharedLookup } from "../../base/system/lookup.ts";
import { ConnectionLimit, type ListenAddress, Listener } from "../../transports/index.ts";
import { type Target, Targets } from "./targets.ts";

export interface GatewayOptions {
  readonly address: ListenAddress;
  readonly targets: readonly Target[];
  /** The interval in ms at which unreachable members are probed. */
  readonly retryDelayMs: number;
  /** The maximum number of open connections. Further clients wait. */
  readonly connectionsMax: number;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** The timeout for connecting to a member. Default 5000 ms. */
  readonly connectMs?: number;
}

const CONNECT_MS = 5000;

export class Gateway {
  readonly #options: GatewayOptions;
  readonly #targets: Targets;
  readonly #connections: ConnectionLimit;
  readonly #listener = new Listener((socket) => void this.#serve(socket));
  readonly #sockets = new Set<Socket>();
  #retry: Timer | undefined;
  #closed = false;

  constructor(options: GatewayOptions) {
    this.#options = options;
    this.#targets = new Targets(options.targets, options.random);
    this.#connections = new ConnectionLimit(options.connectionsMax);
  }

  /** @throws the system error if the address cannot be bound */
  async listen(): Promise<void> {
    const { address, targets, logger } = this.#options;
    await this.#listener.listen(address, (error) => logger.error({ error: error.message }, "the listener failed"));
    this.#connections.add(this.#listener);
    logger.info({ endpoints: targets.map(nameOf) }, "ready to proxy client requests");
    this.#retryLater();
  }

  /** The port that was actually bound. */
  get port(): number {
    return this.#listener.port;
  }

  /** Closes the listener and all connections. */
  async close(): Promise<void> {
    this.#closed = true;
    this.#retry?.cancel();
    this.#connections.remove(this.#listener);
    for (const socket of this.#sockets) socket.destroy();
    await this.#listener.close();
  }

  async #serve(client: Socket): Promise<void> {
    if (this.#connections.full && !this.#listener.pausable) {
      client.destroy();
      return;
    }
    this.#connections.enter(client);
    this.#keep(client);
    client.allowHalfOpen = true;
    const member = await this.#reach();
    if (member === undefined || client.destroyed) {
      member?.destroy();
      client.destroy();
      return;
    }
    join(client, member);
  }

  /** Connects to any member. Returns undefined if none is reachable. */
  async #reach(): Promise<Socket | undefined> {
    const { logger, retryDelayMs } = this.#options;
    for (;;) {
      const target = this.#closed ? undefined : this.#targets.pick();
      if (target === undefined) return undefined;
      try {
        return await this.#dial(target);
      } catch (error) {
        if (this.#closed) return undefined;
        this.#targets.fail(target);
        const fields = { address: nameOf(target), "interval-ms": retryDelayMs, error: (error as Error).message };
        logger.warn(fields, "deactivated endpoint");
      }
    }
  }

  #dial({ host, port }: Target): Promise<Socket> {
    const { clock, connectMs = CONNECT_MS } = this.#options;
    return new Promise((resolve, reject) => {
      const socket = connect({ host, port, noDelay: true, keepAlive: true, allowHalfOpen: true, lookup: sharedLookup });
      this.#keep(socket);
      const timer = clock.timer(connectMs, () => socket.destroy(new Error("i/o timeout")));
      socket.once("error", reject);
      socket.once("close", () => {
        timer.cancel();
        reject(new Error("closed"));
      });
      socket.once("connect", () => {
        timer.cancel();
        resolve(socket);
      });
    });
  }

  #keep(socket: Socket): void {
    this.#sockets.add(socket);
    socket.once("close", () => this.#sockets.delete(socket));
    socket.on("error", ignore);
  }

  #retryLater(): void {
    const { clock, retryDelayMs } = this.#options;
    this.#retry = clock.timer(retryDelayMs, () => {
      this.#retryLater();
      for (const target of this.#targets.failed) void this.#tryAgain(target);
    });
  }

  async #tryAgain(target: Target): Promise<void> {
    const { logger, retryDelayMs } = this.#options;
    const address = nameOf(target);
    try {
      (await this.#dial(target)).destroy();
      this.#targets.restore(target);
      logger.info({ address }, "activated");
    } catch (error) {
      const fields = { address, "interval-ms": retryDelayMs, error: (error as Error).message };
      if (!this.#closed) logger.warn(fields, "failed to activate endpoint (stay inactive for another interval)");
    }
  }
}

/** Pipes data in both directions, with backpressure. */
function join(client: Socket, member: Socket): void {
  pass(client, member);
  pass(member, client);
}

/** A half-closed socket can still receive. An abrupt close also closes the other socket. */
function pass(from: Socket, to: Socket): void {
  from.pipe(to);
  from.once("close", () => {
    if (!from.readableEnded || !from.writableFinished) to.destroy();
  });
}

function nameOf({ host, port }: Target): string {
  return `${host.includes(":") ? `[${host}]` : host}:${port}`;
}

function ignore(): void {
  // A "close" event follows, which closes the other side.
}
