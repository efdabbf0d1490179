/**
 * The client port's app in a worker thread. It has no router: it serves each POST to an exact
 * gateway path, and relays everything else to the member's thread.
 */
import { hasLongReads } from "../../api/index.ts";
import { bufferedBytesMax } from "../calls/buffered-bytes.ts";
import { AccessControl } from "./access.ts";
import { createGateway } from "./gateway.ts";
import type { GatewayAppOptions } from "./http-app.ts";
import { type HttpApp, HttpServer } from "./http-server.ts";
import { Relay, type RelayConnection } from "./relay.ts";

export function buildThreadApp(options: GatewayAppOptions, relayConnection: RelayConnection): HttpApp {
  const { clock, logger } = options;
  const limits = { heldBytes: bufferedBytesMax(options.pool, options.maxRequestBytes), ...options.limits };
  const gateway = options.enableGateway ? createGateway(options) : undefined;
  const relay = new Relay(relayConnection, clock);
  const longReads = gateway?.targets(({ descriptor }) => hasLongReads(descriptor));
  return new HttpServer({
    clock,
    logger,
    limits,
    access: new AccessControl(options),
    gateway,
    directCalls: gateway?.targets(() => true),
    serve: (connection, req, res) => relay.request(connection, req, res, longReads?.has(req.url?.split("?", 1)[0] ?? "") === true),
  });
}
