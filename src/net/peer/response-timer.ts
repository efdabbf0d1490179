import type { ClientRequest } from "node:http";
import type { Clock, Timer } from "../../base/clock.ts";
import { ipBytes } from "../../base/net/ip-address.ts";
import type { PeerEndpoint } from "./handshake.ts";

/** glibc's resolver gives up after this long if three name servers are down. */
const LOOKUP_MS = 30_000;

interface Timeouts {
  readonly clock: Clock;
  readonly timeoutMs: number;
  /** With TLS, replaces the timeout once TCP has connected. */
  readonly tlsTimeoutMs?: number;
}

/** Limits the wait for a peer's response. The time starts when its host name has been resolved. */
export function responseTimer(
  request: ClientRequest,
  endpoint: PeerEndpoint,
  { clock, timeoutMs, tlsTimeoutMs }: Timeouts,
  fail: (error: Error) => void,
): Timer {
  const start = (ms: number): Timer => clock.timer(ms, () => fail(new Error(`no response within ${ms} ms`)));
  const name = "path" in endpoint || ipBytes(endpoint.host) !== undefined ? undefined : endpoint.host;
  let timer: Timer | undefined =
    name === undefined
      ? start(timeoutMs)
      : clock.timer(LOOKUP_MS, () => fail(new Error(`lookup ${name}: no result within ${LOOKUP_MS} ms`)));
  const restart = (ms: number): void => {
    if (timer === undefined) return;
    timer.cancel();
    timer = start(ms);
  };
  request.once("socket", (socket) => {
    if (name !== undefined) socket.once("lookup", () => restart(timeoutMs));
    if (endpoint.secure && tlsTimeoutMs !== undefined) socket.once("connect", () => restart(tlsTimeoutMs));
  });
  return {
    cancel: () => {
      timer?.cancel();
      timer = undefined;
    },
  };
}
