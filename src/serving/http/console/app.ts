/** Serves the static files and API calls under `/console/`. Loaded on the first request. */
import type { IncomingMessage, ServerResponse } from "node:http";
import { EtcdError, GrpcCode } from "../../../base/errors.ts";
import { LIVE_PATH } from "../../../console/contract.ts";
import { answer, answerError, answerNotFound, decideHeaders } from "../answers.ts";
import type { Connection, Disconnectable } from "../connections.ts";
import { ConsoleWrites } from "./audit-log.ts";
import { answerFailure, ConsoleCalls } from "./calls.ts";
import { CallDispatcher } from "./dispatcher.ts";
import { ConsoleFiles } from "./files.ts";
import { CONSOLE_HEADERS, type ConsoleParts, type ConsolePath, ROOT } from "./router.ts";
import { PageSockets, type UpgradeRequest } from "./socket.ts";
import { Tickets } from "./tickets.ts";

export interface ConsoleRequest {
  /** Why the console is not served on this connection; undefined if it is. */
  readonly refusal: string | undefined;
  readonly connection: Connection;
  readonly req: IncomingMessage;
  readonly res: ServerResponse;
}

const API = "api/";
const ASSETS = "assets/";

export class ConsoleApp {
  readonly #files: ConsoleFiles;
  readonly #calls: ConsoleCalls;
  readonly #sockets: PageSockets;

  constructor(parts: ConsoleParts) {
    this.#files = new ConsoleFiles(parts.files);
    const tickets = new Tickets(parts);
    const writes = new ConsoleWrites(parts);
    const dispatcher = new CallDispatcher(parts, tickets, writes);
    this.#sockets = new PageSockets(parts, tickets, dispatcher);
    this.#calls = new ConsoleCalls(parts, dispatcher, writes);
  }

  /** Returns false if the request may not be upgraded to a WebSocket. */
  upgrade(request: UpgradeRequest, attach: (call: Disconnectable) => void): boolean {
    return request.path === `${ROOT}${LIVE_PATH}` && this.#sockets.open(request, attach);
  }

  closeSockets(): void {
    this.#sockets.close();
  }

  async serve(path: ConsolePath, request: ConsoleRequest): Promise<void> {
    const { req, res, refusal } = request;
    decideHeaders(res, CONSOLE_HEADERS);
    if (typeof path === "object" && path.below.startsWith(API)) {
      if (refusal === undefined) this.#calls.serve(path.below.slice(API.length), request);
      else {
        req.resume();
        answerFailure(req, res, new EtcdError("console-not-here", GrpcCode.PermissionDenied, refusal));
      }
      return;
    }
    req.resume();
    if (req.method !== "GET" && req.method !== "HEAD") answerError(req, res, 405, "Method Not Allowed", ["Allow", "GET, HEAD"]);
    // The redirect is relative because a proxy may have stripped a path prefix. It is temporary
    // because the console may be disabled later.
    else if (typeof path === "string") answer(req, res, 302, ["Location", "console/", "Cache-Control", "no-store"], "");
    else if (refusal !== undefined) answerError(req, res, 403, refusal, ["Cache-Control", "no-store"]);
    else if (path.below === "") await this.#files.page(req, res);
    else if (path.below.startsWith(ASSETS)) await this.#files.asset(path.below.slice(ASSETS.length), req, res);
    else answerNotFound(req, res);
  }
}
