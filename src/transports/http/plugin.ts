/** The interface through which the web console adds routes to the client port. */
import type { FastifyPluginAsync } from "fastify";
import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/logger.ts";
import type { Gateway } from "./gateway.ts";

export type HttpPluginFactory = (host: HttpPluginHost) => HttpPlugin;

export interface HttpPluginHost {
  readonly logger: Logger;
  readonly authEnabled: () => boolean;
  readonly clientCertAuth: boolean;
  readonly clock: Clock;
  /** CORS allows any origin to use `/v3/`. */
  readonly anyOrigin: boolean;
  /** Serves etcd API calls. It exists even if `/v3/` is disabled, so the plugin must close it. */
  readonly gateway: Gateway;
}

export interface HttpPlugin {
  readonly routes: FastifyPluginAsync;
  /** Called after all connections have closed. */
  close(): void;
}
