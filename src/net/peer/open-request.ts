/** Opens an HTTP request to a peer, with or without TLS. */
import * as http from "node:http";
import type { Clock } from "../../base/clock.ts";
import { isNotTls, tlsReason } from "../../base/net/tls-reasons.ts";
import { lateBuiltin } from "../../base/system/builtin.ts";
import { sharedLookup } from "../../base/system/lookup.ts";
import { connectToPeer, type TlsIdentity } from "../tls/index.ts";
import { type PeerEndpoint, parsePeerUrl, requestPlace } from "./handshake.ts";

interface Dialler {
  readonly url: string;
  readonly clock: Clock;
  readonly tls?: TlsIdentity | undefined;
  readonly localAddress?: string | undefined;
  readonly agent?: http.Agent | undefined;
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

/** `fail` also receives late errors, after the request is destroyed. */
export function openRequest(
  endpoint: PeerEndpoint,
  { tls, clock, localAddress, agent }: Dialler,
  options: Pick<http.RequestOptions, "method" | "path" | "headers">,
  fail: (error: Error) => void,
): http.ClientRequest {
  const overTls = agent === undefined ? { createConnection: () => connectToPeer(tls, { ...endpoint, localAddress }, clock) } : { agent };
  const request = (endpoint.secure ? lateBuiltin<typeof import("node:https")>("node:https") : http).request({
    ...requestPlace(endpoint),
    ...(endpoint.secure ? overTls : { localAddress, agent: false, lookup: sharedLookup }),
    ...options,
  });
  request.on("error", (error) => fail(endpoint.secure ? new Error(tlsReason(error), { cause: error }) : error));
  return request;
}
