/** Creates the client listeners from the settings. */
import type { Socket } from "node:net";
import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/logger.ts";
import { hasIpv6Listener } from "../../base/net/wildcard.ts";
import type { Scheduler } from "../../base/scheduler/scheduler.ts";
import type { ListenUrl, ResolvedConfig } from "../../config/config.ts";
import type { TlsIdentity, TlsRefusal } from "../../net/tls/index.ts";
import {
  ClientPort,
  type ClientPortOptions,
  type ConnectionLimit,
  type GrpcServer,
  type HttpApp,
  http2Handler,
} from "../../transports/index.ts";

export interface ClientPortParts {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly scheduler: Scheduler;
  readonly connections: ConnectionLimit;
  readonly identity: TlsIdentity | undefined;
  readonly listen: ResolvedConfig["listen"];
  /** The handlers. They may become available after the first connection arrives. */
  readonly http: (() => HttpApp | undefined) | undefined;
  readonly grpc: (() => GrpcServer | undefined) | undefined;
}

/** `more`: other URLs of the same address. */
export function clientPort([url, ...more]: readonly [ListenUrl, ...ListenUrl[]], parts: ClientPortParts): ClientPort {
  const { clock, logger, connections, identity, listen, http, grpc } = parts;
  const secure = [url, ...more].some((one) => one.secure);
  const tls = secure ? portTls(identity, logger) : undefined;
  return new ClientPort({
    clock,
    scheduler: parts.scheduler,
    address: addressOf(url, listen),
    connections,
    http: http === undefined ? undefined : (socket, peer) => dispatch(socket, peer, http()),
    http2: http2Handler({ http, grpc }),
    tls: tls === undefined ? undefined : { ...tls, optional: more.length > 0 },
    onError: (error) => logger.warn({ error: error.message }, "client listener failed"),
  });
}

export function addressOf(
  url: ListenUrl,
  { client, clientHttp, metrics, peer, reusePort }: ResolvedConfig["listen"],
): ClientPortOptions["address"] {
  if (url.kind === "unix") return url;
  const places = [...client, ...clientHttp, ...metrics, ...peer].filter((one) => one.kind === "tcp");
  return { ...url, reusePort, isIpv4Only: hasIpv6Listener(places, url.port) };
}

export function portTls(identity: TlsIdentity | undefined, logger: Logger): ClientPortOptions["tls"] {
  if (identity === undefined) return undefined;
  return { identity, onRefused: (rejection) => logRejection(logger, "rejected connection on client endpoint", rejection) };
}

function logRejection(logger: Logger, message: string, { remoteAddress, serverName, reason }: TlsRefusal): void {
  logger.warn({ "remote-addr": remoteAddress, "server-name": serverName, error: reason }, message);
}

export function dispatch<Peer>(socket: Socket, peer: Peer, app: { handle(socket: Socket, peer: Peer): void } | undefined): void {
  if (app === undefined) socket.destroy();
  else app.handle(socket, peer);
}

/** Groups URLs by address, because `http://` and `https://` may share a port. */
export function byAddress(urls: readonly ListenUrl[]): [ListenUrl, ...ListenUrl[]][] {
  const groups = new Map<string, [ListenUrl, ...ListenUrl[]]>();
  for (const url of urls) {
    const address = url.url.replace(/^\w+:/, "");
    const others = groups.get(address);
    if (others === undefined) groups.set(address, [url]);
    else others.push(url);
  }
  return [...groups.values()];
}

/** `port`: the one really bound. */
export function boundUrl(url: ListenUrl, port: number): string {
  if (url.kind === "unix" || url.port !== 0) return url.url;
  return url.url.replace(/:0$/, `:${port}`);
}
