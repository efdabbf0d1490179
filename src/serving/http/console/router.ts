/**
 * Decides which requests belong to the console and whether it may be served on their connection.
 * The handlers are loaded on the first such request.
 *
 * In `auto` mode, clients other than browsers get the same responses under `/console/` as they
 * would without a console.
 */
import type { IncomingMessage, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import type { Clock } from "../../../base/clock.ts";
import type { Logger } from "../../../base/logger.ts";
import type { ConsoleService } from "../../../server/console/console.contract.ts";
import type { FlatHeaders } from "../answers.ts";
import type { Connection, Disconnectable } from "../connections.ts";
import type { Gateway } from "../gateway.ts";
import type { ConsoleApp } from "./app.ts";
import type { UpgradeRequest } from "./socket.ts";

export interface ConsoleOptions {
  /** With `off`, no console is created at all. */
  readonly mode: "auto" | "on" | "read-only";
  /** Returns the console service of the current server instance, loading it if necessary. */
  readonly service: () => Promise<ConsoleService>;
  /** The folder with `index.html` and `assets/`. Default: the one in the package. */
  readonly files?: string | undefined;
}

export interface ConsoleParts extends ConsoleOptions {
  readonly logger: Logger;
  readonly authEnabled: () => boolean;
  readonly clientCertAuth: boolean;
  readonly clock: Clock;
  /** CORS allows any origin to use `/v3/`. */
  readonly anyOrigin: boolean;
  /** Serves the calls under `call/`. It exists even if `/v3/` is disabled. */
  readonly gateway: Gateway;
}

export const ROOT = "/console/";

/** "home" (`/`) and "bare" (`/console`) redirect to the console. `below` is a path under it. */
export type ConsolePath = "home" | "bare" | { readonly below: string };

/** Returns undefined if `path` is not a console path. `path` must be decoded and normalized. */
export function consolePath(path: string): ConsolePath | undefined {
  if (path === "/") return "home";
  if (!path.startsWith("/console")) return undefined;
  if (path.length === ROOT.length - 1) return "bare";
  return path.startsWith(ROOT) ? { below: path.slice(ROOT.length) } : undefined;
}

/** Whether the request is for an HTML page. */
function wantsPage(req: IncomingMessage): boolean {
  return (req.method === "GET" || req.method === "HEAD") && req.headers.accept?.includes("text/html") === true;
}

/** Browsers send one of these headers. Other clients have no reason to. */
function isBrowser({ headers }: IncomingMessage): boolean {
  return (
    headers.accept?.includes("text/html") === true ||
    headers["sec-fetch-site"] !== undefined ||
    headers.origin !== undefined ||
    headers["access-control-request-method"] !== undefined ||
    headers["x-holdfast-console"] !== undefined
  );
}

const LOOPBACK = /^(?:::ffff:)?127\.|^::1$/;

/** Loopback and Unix socket connections are local. */
function isLocal({ localAddress }: Socket): boolean {
  return localAddress === undefined || LOOPBACK.test(localAddress);
}

export class ConsoleRouter {
  readonly #parts: ConsoleParts;
  #app: Promise<ConsoleApp> | undefined;
  #loaded: ConsoleApp | undefined;

  constructor(parts: ConsoleParts) {
    this.#parts = parts;
  }

  /**
   * Whether the console handles this request. If so, the caller must pass it to
   * {@link ConsoleRouter.serve} and to no other handler.
   */
  takes(path: ConsolePath, req: IncomingMessage): boolean {
    if (path === "home") return wantsPage(req);
    if (this.#parts.mode !== "auto") return true;
    // Only the page knows the asset names, and script requests may lack the headers that identify a
    // browser.
    return isBrowser(req) || (typeof path === "object" && path.below.startsWith("assets/"));
  }

  async serve(path: ConsolePath, connection: Connection, req: IncomingMessage, res: ServerResponse): Promise<void> {
    const app = await this.#load();
    await app.serve(path, { refusal: this.#refusal(req.socket), connection, req, res });
  }

  /**
   * Accepts a WebSocket upgrade, or returns false if it is not for the console. A valid ticket
   * implies that the handlers are already loaded. `attach` receives the object to notify when the
   * client disconnects.
   */
  upgrade(request: UpgradeRequest, attach: (call: Disconnectable) => void): boolean {
    return this.#refusal(request.socket) === undefined && this.#loaded?.upgrade(request, attach) === true;
  }

  /** Pages keep their sockets open indefinitely, so shutdown closes them instead of waiting. */
  closeSockets(): void {
    this.#loaded?.closeSockets();
  }

  /** Called after all connections have closed. */
  close(): void {
    this.#parts.gateway.close();
  }

  #load(): Promise<ConsoleApp> {
    this.#app ??= import("./app.ts").then(({ ConsoleApp: App }) => {
      this.#loaded = new App(this.#parts);
      return this.#loaded;
    });
    return this.#app;
  }

  /** Why the console is not served on this connection; undefined if it is. */
  #refusal(socket: Socket): string | undefined {
    const { mode, authEnabled, clientCertAuth } = this.#parts;
    if (mode !== "auto" || isLocal(socket) || authEnabled()) return undefined;
    if (clientCertAuth && "encrypted" in socket && socket.encrypted === true) return undefined;
    return NOT_HERE;
  }
}

const NOT_HERE =
  "The console is not served at this address, because unauthenticated clients could modify the store. Enable authentication, require client certificates, or start the member with --console on.";

/**
 * Security headers for responses under `/console/`. The content security policy blocks everything
 * that it does not list. `inline` holds the hashes of the page's inline scripts and styles.
 */
export function consoleHeaders(inline: { readonly scripts: string; readonly styles: string }): FlatHeaders {
  return [
    "Content-Security-Policy",
    `default-src 'none'; script-src 'self'${inline.scripts}; style-src 'self'${inline.styles}; img-src 'self'; connect-src 'self'; base-uri 'none'; ` +
      "form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'",
    "X-Content-Type-Options",
    "nosniff",
    "Referrer-Policy",
    "no-referrer",
    "Cross-Origin-Opener-Policy",
    "same-origin",
    "Cross-Origin-Resource-Policy",
    "same-origin",
  ];
}

export const CONSOLE_HEADERS: FlatHeaders = consoleHeaders({ scripts: "", styles: "" });
