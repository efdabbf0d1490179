/** TLS client sockets. */

import type { TLSSocket } from "node:tls";
import type { Clock } from "../../base/clock.ts";
import type { TlsOptions } from "../../base/net/tls-options.ts";
import { sharedLookup } from "../../base/system/lookup.ts";
import { connectSecurely } from "../tls/connect.ts";

export interface SocketPlace {
  readonly host: string;
  readonly port: number;
  /** The path of a Unix socket, used instead of host and port. */
  readonly path?: string | undefined;
}

/**
 * Opens a TLS socket that sends no application data until the server's certificate is verified.
 * `protocols` are offered through ALPN.
 */
export function secureSocket({ host, port, path }: SocketPlace, tls: TlsOptions, clock: Clock, protocols: string[] = []): TLSSocket {
  const { ca, cert, key, passphrase, serverName, rejectUnauthorized } = tls;
  return connectSecurely({
    ...(path === undefined ? { host, port, lookup: sharedLookup } : { path }),
    ...{ clock, ca, orRuntimes: true },
    ...(protocols.length === 0 ? {} : { ALPNProtocols: protocols }),
    ...(cert === undefined ? {} : { cert: pem(cert) }),
    ...(key === undefined ? {} : { key: pem(key) }),
    ...(passphrase === undefined ? {} : { passphrase }),
    verifiedHost: serverName ?? host,
    verifies: rejectUnauthorized !== false,
  });
}

function pem(text: string | Uint8Array): string | Buffer {
  return typeof text === "string" ? text : Buffer.from(text);
}
