/** The web console's server side. The calls, the HTTP handlers and the recorder load on first use. */
import { censusOf } from "../../add-ons/jobs/index.ts";
import type { Server } from "../../server/index.ts";
import type { ConsoleMemory, ConsoleService } from "./console.contract.ts";
import type { ConsoleRecorder, RecorderOptions } from "./recorder/recorder.ts";

export { consolePlugin } from "./http/plugin.ts";
export type { ConsoleRecorder };

const services = new WeakMap<Server, Promise<ConsoleService>>();

/** Each server instance has one service, which keeps the `memory` of the first call. */
export function consoleServiceOf(server: Server, memory?: () => ConsoleMemory | undefined): Promise<ConsoleService> {
  let service = services.get(server);
  if (service === undefined) {
    service = import("./calls/index.ts").then(({ createConsole }) =>
      createConsole({ member: server.serviceCore, services: server.services, jobs: censusOf(server.serviceCore), memory }),
    );
    services.set(server, service);
  }
  return service;
}

export async function openRecorder(options: RecorderOptions): Promise<ConsoleRecorder> {
  return (await import("./recorder/recorder.ts")).ConsoleRecorder.open(options);
}
