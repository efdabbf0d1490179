/**
 * Passes a dial-back token to the process that listens at a TLS URL, as the server name (SNI) of a
 * handshake. That needs neither a CA nor a certificate, and no other process receives the token.
 */
import type { Socket } from "node:net";
import type { Clock } from "../../base/clock.ts";
import { hexId, type MemberId } from "../../base/ids.ts";
import { connectToPeer } from "../tls/index.ts";
import { type PeerEndpoint, parseMemberId } from "./handshake.ts";

export interface ListenerToken {
  readonly from: MemberId;
  readonly token: string;
}

const SERVER_NAME = /^([0-9a-f-]{36})\.([0-9a-f]+)\.dial-back\.invalid$/;

/** The handshake is expected to fail. The caller destroys the socket. */
export function sendListenerToken(
  endpoint: PeerEndpoint,
  { from, token }: ListenerToken,
  { clock, localAddress }: { readonly clock: Clock; readonly localAddress: string | undefined },
): Socket {
  const socket = connectToPeer(undefined, { ...endpoint, localAddress, servername: `${token}.${hexId(from)}.dial-back.invalid` }, clock);
  return socket.on("error", () => socket.destroy());
}

/** Undefined for any other server name. */
export function listenerTokenIn(serverName: string): ListenerToken | undefined {
  const [, token, id] = SERVER_NAME.exec(serverName) ?? [];
  const from = parseMemberId(id);
  return token === undefined || from === undefined ? undefined : { from, token };
}
