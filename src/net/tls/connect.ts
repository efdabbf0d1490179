/**
 * Outgoing TLS connections. Node's verification follows OpenSSL's rules, so it is disabled, and
 * holdfast's runs before any application data is sent. The client also runs outside Node, so it
 * loads this file lazily.
 */

import type { ConnectionOptions, TLSSocket } from "node:tls";
import type { Clock } from "../../base/clock.ts";
import { MEMBER_NAME } from "../../base/net/cluster-secret.ts";
import { ipBytes, withoutZone } from "../../base/net/ip-address.ts";
import { builtin } from "../../base/system/builtin.ts";
import { authoritiesIn, type PemFiles, runtimeAuthorities, systemAuthorities } from "./authorities.ts";
import { shownCertificates, type VerifiedPeer, verifyCertificates } from "./verification.ts";
import type { CertificatePool } from "./x509/chain.ts";

export interface SecureConnectOptions extends Omit<ConnectionOptions, "ca" | "rejectUnauthorized" | "checkServerIdentity"> {
  /** The trusted CAs. Default: the system's. */
  readonly ca?: PemFiles | undefined;
  /** Falls back to Node's bundled CAs if the system has none. */
  readonly orRuntimes?: boolean;
  readonly clock: Pick<Clock, "wallMs">;
  /** The name or address that the server's certificate must have. */
  readonly verifiedHost: string;
  /** False: any certificate will do. */
  readonly verifies?: boolean | undefined;
  /** What else must hold. Throws if it does not. */
  readonly check?: ((peer: VerifiedPeer) => void) | undefined;
}

/** A certificate that is not accepted ends the connection with a {@link VerificationError}. */
export function connectSecurely(options: SecureConnectOptions): TLSSocket {
  const { ca, orRuntimes = false, clock, verifiedHost: zoned, verifies = true, check, ...rest } = options;
  // A certificate names an address without its zone.
  const verifiedHost = withoutZone(zoned);
  const tls = builtin<typeof import("node:tls")>("node:tls");
  if (tls === undefined) throw new Error("there is no TLS on this platform");
  // No authorities for OpenSSL: it would only read them.
  const name = ipBytes(verifiedHost) === undefined ? { servername: verifiedHost.replace(/\.$/, "") } : {};
  const socket = tls.connect({ ...name, ...rest, ca: [], rejectUnauthorized: false });
  if (verifies) {
    // "secure" fires before "secureConnect", so no other listener sees a rejected connection.
    // (Node's HTTP/2 would crash the process if the socket were destroyed during "secureConnect".)
    socket.prependOnceListener("secure", () => {
      try {
        const peer = verifyCertificates(shownCertificates(socket), {
          ...{ authorities: authoritiesFor(ca, orRuntimes), usage: "server", host: verifiedHost, nowMs: clock.wallMs() },
        });
        check?.(peer);
      } catch (error) {
        if (verifiedHost === MEMBER_NAME) (error as Error).message += "; it shares no cluster secret with this process";
        socket.removeAllListeners("secureConnect");
        socket.once("secureConnect", () => socket.destroy(error as Error));
      }
    });
  }
  return socket;
}

function authoritiesFor(ca: PemFiles | undefined, orRuntimes: boolean): CertificatePool {
  if (ca !== undefined) return authoritiesIn(ca);
  const system = systemAuthorities();
  return orRuntimes && system.size === 0 ? runtimeAuthorities() : system;
}
