/** Sends the services' requests to other members. */
import { signalOf } from "../../base/async/abort-listeners.ts";
import { Gate } from "../../base/scheduler/gate.ts";
import type { PeerRequestKind } from "../../net/peer/index.ts";
import type { MemberBase } from "../member/parts.ts";
import type { ServiceCore } from "../services/core.ts";

/**
 * A peer rejects more than 1,024 concurrent requests, and a rejection ends a keep-alive stream.
 * Clients' requests therefore wait here, and even with a gate's reserve leave some for
 * the member's own.
 */
const KEEP_ALIVES_MAX = 640;
const TIME_TO_LIVE_MAX = 128;

export function peerRequests({ transport, scheduler }: Pick<MemberBase, "transport" | "scheduler">): ServiceCore["requestPeer"] {
  const gates: Partial<Record<PeerRequestKind, Gate>> = {
    "lease-renew": new Gate(scheduler, "forward", { capacity: KEEP_ALIVES_MAX, keepsOrder: true }),
    "lease-time-to-live": new Gate(scheduler, "forward", { capacity: TIME_TO_LIVE_MAX }),
  };
  return async (to, kind, body, options, flow = scheduler.ownFlow) => {
    const gate = gates[kind];
    if (gate?.tryEnter(flow) === false) await gate.enter(flow, signalOf(options));
    try {
      return await transport.request(
        to,
        kind,
        body,
        transport.takesEnding === true ? options : { signal: options.signal, token: options.token },
      );
    } finally {
      gate?.leave();
    }
  };
}
