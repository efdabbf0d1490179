/** Sends a member's join requests over HTTP. */
import type { Clock } from "../../../base/clock.ts";
import { NO_HANDSHAKE } from "../../../base/net/tls-reasons.ts";
import { type ParsedUrl, parseUrl } from "../../../config/urls.ts";
import { ConnectionPool, type FetchOptions, JOIN_PATH, postJson } from "../../../net/peer/index.ts";
import { type JoinNetwork, type JoinRequest, type JoinResponse, MOVE_TO_TLS, parseResponse } from "../protocol.ts";
import { type MemberApiAccess, UnmanagedCluster } from "./unmanaged-cluster.ts";

/** Voters send once a second, and must reach a newcomer within its 1.5 s of listening. */
const MEMBER_HEDGE_MS = 250;

interface Dependencies {
  readonly clock: Clock;
  readonly tls: { readonly peer?: FetchOptions["tls"] };
  readonly signal: AbortSignal;
}

/** `urlsBehind` returns the peer URLs that a DNS name resolves to. */
export function httpJoinNetwork(
  { clock, tls, signal }: Dependencies,
  access: MemberApiAccess | undefined,
  urlsBehind: (url: ParsedUrl) => Promise<readonly string[]>,
): JoinNetwork {
  const unmanaged = new UnmanagedCluster(access);
  const pool = tls.peer === undefined ? undefined : new ConnectionPool(clock, tls.peer, signal);

  async function send(url: string, request: JoinRequest, options: FetchOptions): Promise<JoinResponse> {
    const hedgeMs = request.member === undefined ? undefined : MEMBER_HEDGE_MS;
    const json = await postJson(url, JOIN_PATH, JSON.stringify(request), { ...options, pool, hedgeMs });
    if (json === undefined) return unmanaged.respond(url, request, options);
    const response = parseResponse(json);
    if (response.outcome !== "wait" || response.needsRoot !== true || access === undefined) return response;
    const { outcome: _outcome, reason: _reason, needsRoot: _needsRoot, ...ofResponder } = response;
    return { ...(await unmanaged.addAsRoot(url, request, options)), ...ofResponder };
  }

  return {
    request: (url, request, timeoutMs) =>
      send(url, request, { clock, timeoutMs, signal, tls: tls.peer }).catch((error: unknown) => {
        signal.throwIfAborted();
        const reason = Error.isError(error) ? error.message : String(error);
        const ofTls = tlsProblem(reason);
        return { outcome: "silent", reason: ofTls ?? reason, isTls: ofTls !== undefined };
      }),
    resolve: (url) => urlsBehind(parseUrl(url)),
  };
}

/** The failure with its remedy, if the TLS settings of the two sides do not match. */
function tlsProblem(reason: string): string | undefined {
  if (reason === NO_HANDSHAKE) return `it does not use TLS; ${MOVE_TO_TLS}`;
  return /x509|tls:|certificate/.test(reason) ? reason : undefined;
}
