import type { ClientRequest } from "node:http";
import type { Clock, Timer } from "../base/clock.ts";
import { ipBytes } from "../base/net/ip-address.ts";
import type { PeerEndpoint } from "./handshake.ts";

/** glibc's resolver gives up after this long if three name servers are down. */
const LOOKUP_MS = 30_000;

/** Limits the wait for a peer's response. The time starts when its host name has been resolved. */
export function responseTimer(
  request: ClientRequest,
  endpoint: PeerEndpoint,
  { clock, timeoutMs }: { readonly clock: Clock; readonly timeoutMs: number },
  fail: (error: Error) => void,
): Timer {
  const start = (): Timer => clock.timer(timeoutMs, () => fail(new Error(`no response within ${timeoutMs} ms`)));
  if ("path" in endpoint || ipBytes(endpoint.host) !== undefined) return start();
  let timer: Timer | undefined = clock.timer(LOOKUP_MS, () => fail(new Error(`lookup ${endpoint.host}: no result within ${LOOKUP_MS} ms`)));
  request.once("socket", (socket) =>
    socket.once("lookup", () => {
      if (timer === undefined) return;
      timer.cancel();
      timer = start();
    }),
  );
  return {
    cancel: () => {
      timer?.cancel();
      timer = undefined;
    },
  };
}
