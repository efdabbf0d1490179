/** Sends a member's join requests over HTTP. */
import { parseUrl } from "../../config/urls.ts";
import { type FetchOptions, JOIN_PATH, postJson } from "../../peer/index.ts";
import { type JoinNetwork, type JoinRequest, type JoinResponse, parseResponse } from "../../server/index.ts";
import type { EmbedContext } from "../context.ts";
import { systemMachine, urlsBehind } from "../replica/own-address.ts";
import { type MemberApiAccess, UnmanagedCluster } from "./unmanaged-cluster.ts";

export function httpJoinNetwork({ clock, tls, signal }: EmbedContext, access: MemberApiAccess | undefined): JoinNetwork {
  const unmanaged = new UnmanagedCluster(access);
  const machine = systemMachine();

  async function send(url: string, request: JoinRequest, options: FetchOptions): Promise<JoinResponse> {
    const json = await postJson(url, JOIN_PATH, JSON.stringify(request), options);
    if (json === undefined) return unmanaged.respond(url, request, options);
    const response = parseResponse(json);
    if (response.outcome !== "wait" || response.needsRoot !== true) return response;
    return { ...(await unmanaged.addAsRoot(url, request, options)), cluster: response.cluster };
  }

  return {
    request: (url, request, timeoutMs) =>
      send(url, request, { clock, timeoutMs, signal, tls: tls.peer }).catch((error: unknown) => {
        signal.throwIfAborted();
        return { outcome: "silent", reason: error instanceof Error ? error.message : String(error) };
      }),
    resolve: (url) => urlsBehind(parseUrl(url), machine),
  };
}
