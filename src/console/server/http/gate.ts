/**
 * Decides whether the console may be served on a connection, and loads its handlers on the first
 * request.
 */
import type { Socket } from "node:net";
import type { HttpPluginHost } from "../../../transports/http/plugin.ts";
import type { ConsoleService } from "../console.contract.ts";
import type { ConsoleApp } from "./app.ts";

export interface ConsoleOptions {
  /** With `off`, no console is created at all. */
  readonly mode: "auto" | "on" | "read-only";
  /** Returns the console service of the current server instance, loading it if necessary. */
  readonly service: () => Promise<ConsoleService>;
  /** The folder with `index.html` and `assets/`. Default: the one in the package. */
  readonly files?: string | undefined;
}

export type ConsoleParts = ConsoleOptions & HttpPluginHost;

export const ROOT = "/console/";

const LOOPBACK = /^(?:::ffff:)?127\.|^::1$/;

/** Loopback and Unix socket connections are local. */
function isLocal({ localAddress }: Socket): boolean {
  return localAddress === undefined || LOOPBACK.test(localAddress);
}

export class ConsoleGate {
  readonly #parts: ConsoleParts;
  #app: Promise<ConsoleApp> | undefined;

  constructor(parts: ConsoleParts) {
    this.#parts = parts;
  }

  get mode(): ConsoleOptions["mode"] {
    return this.#parts.mode;
  }

  load(): Promise<ConsoleApp> {
    this.#app ??= import("./app.ts").then(({ ConsoleApp: App }) => new App(this.#parts));
    return this.#app;
  }

  /** Why the console is not served on this connection; undefined if it is. */
  whyNotServed(socket: Socket): string | undefined {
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
export function consoleHeaders(inline: { readonly scripts: string; readonly styles: string }): Record<string, string> {
  return {
    "content-security-policy":
      `default-src 'none'; script-src 'self'${inline.scripts}; style-src 'self'${inline.styles}; img-src 'self'; connect-src 'self'; base-uri 'none'; ` +
      "form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'",
    "x-content-type-options": "nosniff",
    "referrer-policy": "no-referrer",
    "cross-origin-opener-policy": "same-origin",
    "cross-origin-resource-policy": "same-origin",
  };
}
