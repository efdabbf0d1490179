/**
 * The handlers for the files, API calls and sockets under `/console/`. Loaded on the first request.
 */

import type { Disconnectable } from "../../../transports/http/connections.ts";
import type { UpgradeRequest } from "../../../transports/http/plugin.ts";
import { LIVE_PATH } from "../../ui/contract.ts";
import { ConsoleWrites } from "./audit-log.ts";
import { ConsoleCalls } from "./calls.ts";
import { CallDispatcher } from "./dispatcher.ts";
import { ConsoleFiles } from "./files.ts";
import { type ConsoleParts, ROOT } from "./gate.ts";
import { PageSockets } from "./socket.ts";
import { Tickets } from "./tickets.ts";

export class ConsoleApp {
  readonly files: ConsoleFiles;
  readonly calls: ConsoleCalls;
  readonly #sockets: PageSockets;

  constructor(parts: ConsoleParts) {
    this.files = new ConsoleFiles(parts.files);
    const tickets = new Tickets(parts);
    const writes = new ConsoleWrites(parts);
    const dispatcher = new CallDispatcher(parts, tickets, writes);
    this.#sockets = new PageSockets(parts, tickets, dispatcher);
    this.calls = new ConsoleCalls(parts, dispatcher, writes);
  }

  /** Returns false if the request may not be upgraded to a WebSocket. */
  upgrade(request: UpgradeRequest, attach: (call: Disconnectable) => void): boolean {
    return request.path === `${ROOT}${LIVE_PATH}` && this.#sockets.open(request, attach);
  }

  closeSockets(): void {
    this.#sockets.close();
  }
}
