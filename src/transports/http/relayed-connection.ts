/** Presents a connection that another thread accepted as a socket for the app in this thread. */
import type { Socket } from "node:net";
import type { Duplex } from "node:stream";
import type { TLSSocket } from "node:tls";
import type { Clock } from "../../base/clock.ts";
import { innerConnection } from "./inner-socket.ts";

/** The socket properties that the app reads. */
interface ConnectionFacts {
  readonly encrypted: boolean;
  readonly authorized: boolean;
  readonly remoteAddress: string | undefined;
  readonly remotePort: number | undefined;
  readonly localAddress: string | undefined;
  readonly localPort: number | undefined;
  /** The subject of the client's certificate. */
  readonly subject: unknown;
}

/** Returns both ends: `server` for the app, and `client` for the relayed bytes. */
export function relayedConnection(facts: string, clock: Clock): { readonly client: Duplex; readonly server: Socket } {
  const { subject, ...known } = JSON.parse(facts) as ConnectionFacts;
  const real = { ...known, getPeerCertificate: () => ({ subject }) };
  const { client, server } = innerConnection(real as unknown as TLSSocket, clock);
  return { client, server: server as Socket };
}

/** Serializes the real socket's properties for the other thread. */
export function factsOf(socket: TLSSocket): string {
  const { encrypted, authorized, remoteAddress, remotePort, localAddress, localPort } = socket;
  const facts: ConnectionFacts = {
    encrypted: encrypted === true,
    authorized: authorized === true,
    remoteAddress,
    remotePort,
    localAddress,
    localPort,
    subject: authorized === true ? socket.getPeerCertificate().subject : undefined,
  };
  return JSON.stringify(facts);
}
