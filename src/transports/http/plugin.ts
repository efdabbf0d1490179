/** The interface through which the web console adds routes and WebSockets to the client port. */
import type { IncomingMessage } from "node:http";
import type { Socket } from "node:net";
import type { FastifyPluginAsync } from "fastify";
import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/logger.ts";
import type { Disconnectable } from "./connections.ts";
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
  /**
   * Accepts a WebSocket upgrade, or returns false if it is not for this plugin. `attach` receives
   * the object to notify when the client disconnects.
   */
  upgrade(request: UpgradeRequest, attach: (call: Disconnectable) => void): boolean;
  /** Called when the shutdown begins. */
  closeSockets(): void;
  /** Called after all connections have closed. */
  close(): void;
}

export interface UpgradeRequest {
  readonly path: string;
  readonly query: string | undefined;
  readonly req: IncomingMessage;
  readonly socket: Socket;
  readonly head: Buffer;
}
