/**
 * The way into the console: which requests are its own, and whether it is served to whoever asks. What serves them is loaded with the first one.
 *
 * `auto` changes nothing for callers that are no browser: below `/console/` they meet what they would meet without a console.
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
  /** `off` is no console at all. */
  readonly mode: "auto" | "on" | "read-only";
  /** The present member's side. Loads it. */
  readonly service: () => Promise<ConsoleService>;
  /** Where `index.html` and `assets/` lie. Default: in the package. */
  readonly files?: string | undefined;
}

export interface ConsoleParts extends ConsoleOptions {
  readonly logger: Logger;
  readonly authEnabled: () => boolean;
  readonly clientCertAuth: boolean;
  readonly clock: Clock;
  /** Pages of any origin may use `/v3/`. */
  readonly anyOrigin: boolean;
  /** For calls below `call/`; there is one even if `/v3/` is not served. */
  readonly gateway: Gateway;
}

export const ROOT = "/console/";

/** Where a caller who may be the console's is sent, or what it asks for. */
export type ConsolePath = "home" | "bare" | { readonly below: string };

/** Undefined: none of the console's. `path` is decoded and tidy. */
export function consolePath(path: string): ConsolePath | undefined {
  if (path === "/") return "home";
  if (!path.startsWith("/console")) return undefined;
  if (path.length === ROOT.length - 1) return "bare";
  return path.startsWith(ROOT) ? { below: path.slice(ROOT.length) } : undefined;
}

/** A page is wanted. */
function wantsPage(req: IncomingMessage): boolean {
  return (req.method === "GET" || req.method === "HEAD") && req.headers.accept?.includes("text/html") === true;
}

/** Browsers say so by one of these; programs have no reason to. */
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

/** What comes over a socket file comes from this machine, too. */
function isLocal({ localAddress }: Socket): boolean {
  return localAddress === undefined || LOOPBACK.test(localAddress);
}

export class ConsoleDoor {
  readonly #parts: ConsoleParts;
  #app: Promise<ConsoleApp> | undefined;
  #loaded: ConsoleApp | undefined;

  constructor(parts: ConsoleParts) {
    this.#parts = parts;
  }

  /** Whether this request is the console's, so that nothing else answers it. Only {@link ConsoleDoor.serve} may follow then. */
  takes(path: ConsolePath, req: IncomingMessage): boolean {
    if (path === "home") return wantsPage(req);
    if (this.#parts.mode !== "auto") return true;
    // The names in it are known to readers of the page only, and scripts are asked for without a word about who asks.
    return isBrowser(req) || (typeof path === "object" && path.below.startsWith("assets/"));
  }

  async serve(path: ConsolePath, connection: Connection, req: IncomingMessage, res: ServerResponse): Promise<void> {
    const app = await this.#load();
    await app.serve(path, { refusal: this.#refusal(req.socket), connection, req, res });
  }

  /**
   * Takes a connection that is to become a WebSocket; false if it is none of the console's. Tickets for them are given by what is loaded already. `attach` gets what to tell
   * when the client goes away.
   */
  upgrade(request: UpgradeRequest, attach: (call: Disconnectable) => void): boolean {
    return this.#refusal(request.socket) === undefined && this.#loaded?.upgrade(request, attach) === true;
  }

  /** Pages keep their sockets for as long as they are open: the end of the port does not wait for that. */
  closeSockets(): void {
    this.#loaded?.closeSockets();
  }

  /** No connection is left. */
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

  /** Why it is not served there; undefined if it is. */
  #refusal(socket: Socket): string | undefined {
    const { mode, authEnabled, clientCertAuth } = this.#parts;
    if (mode !== "auto" || isLocal(socket) || authEnabled()) return undefined;
    if (clientCertAuth && "encrypted" in socket && socket.encrypted === true) return undefined;
    return NOT_HERE;
  }
}

const NOT_HERE =
  "The console is not served at this address, because anybody who reaches it could change the store: enable users, demand client certificates, or start the member with --console on.";

/** For answers below `/console/`. What the policy does not name cannot be loaded, run, sent or framed. `inline`: hashes of what stands in the page itself. */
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
