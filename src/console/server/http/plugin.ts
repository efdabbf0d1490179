import type { HttpPluginFactory } from "../../../transports/http/plugin.ts";
import { ConsoleGate, type ConsoleOptions } from "./gate.ts";
import { consoleRoutes } from "./routes.ts";

/** Serves the console on the client port. */
export function consolePlugin(options: ConsoleOptions): HttpPluginFactory {
  return (host) => {
    const gate = new ConsoleGate({ ...host, ...options });
    return {
      routes: (app) => consoleRoutes(app, gate),
      close: () => host.gateway.close(),
    };
  };
}
