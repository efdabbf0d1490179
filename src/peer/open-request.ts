/** Opens an HTTP request to a peer, with or without TLS. */
import * as http from "node:http";
import type { Clock } from "../base/clock.ts";
import { isNotTls, tlsReason } from "../base/net/tls-reasons.ts";
import { lateBuiltin } from "../base/system/builtin.ts";
import { sharedLookup } from "../base/system/lookup.ts";
import { connectToPeer, type TlsIdentity } from "../tls/index.ts";
import { type PeerEndpoint, parsePeerUrl, requestPlace } from "./handshake.ts";

interface Dialler {
  readonly url: string;
  readonly clock: Clock;
  readonly tls?: TlsIdentity | undefined;
  readonly localAddress?: string | undefined;
}

/**
 * Calls `attempt` with the endpoint of the URL. While a cluster moves to TLS, it is called a second
 * time, for plaintext, if the peer does not speak TLS and the request `isRepeatable`.
 */
export function withEndpoint<T>({ url, tls }: Dialler, isRepeatable: boolean, attempt: (endpoint: PeerEndpoint) => Promise<T>): Promise<T> {
  const endpoint = parsePeerUrl(url);
  if (endpoint === undefined) return Promise.reject(new Error(`not a peer URL: ${url}`));
  if (endpoint.secure || tls?.plaintext === undefined || (tls.plaintext === "allowed" && !isRepeatable)) return attempt(endpoint);
  const secure = attempt({ ...endpoint, secure: true });
  if (tls.plaintext === "rejected") return secure;
  return secure.catch((error: unknown) => (isNotTls((error as Error | undefined)?.cause) ? attempt(endpoint) : Promise.reject(error)));
}

/** The request has a connection of its own. `fail` also receives late errors, after it is destroyed. */
export function openRequest(
  endpoint: PeerEndpoint,
  { tls, clock, localAddress }: Dialler,
  options: Pick<http.RequestOptions, "method" | "path" | "headers">,
  fail: (error: Error) => void,
): http.ClientRequest {
  const request = (endpoint.secure ? lateBuiltin<typeof import("node:https")>("node:https") : http).request({
    ...requestPlace(endpoint),
    ...(endpoint.secure
      ? { createConnection: () => connectToPeer(tls, { ...endpoint, localAddress }, clock) }
      : { localAddress, agent: false, lookup: sharedLookup }),
    ...options,
  });
  request.on("error", (error) => fail(endpoint.secure ? new Error(tlsReason(error), { cause: error }) : error));
  return request;
}
