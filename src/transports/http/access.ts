/**
 * HTTP access control on the client port: host names (against DNS rebinding), origins (CORS), and
 * client certificates on the gateway.
 */
import type { IncomingMessage } from "node:http";
import type { Socket } from "node:net";
import type { TLSSocket } from "node:tls";
import type { FlatHeaders } from "./responses.ts";

export interface AccessOptions {
  /** Allowed origins, scheme, host and port; `*` or an empty list allows all. */
  readonly cors: readonly string[];
  /** Allowed host names without port, for plain text only; `*` or an empty list allows all. */
  readonly hostWhitelist: readonly string[];
  /** The TLS listeners require client certificates. */
  readonly clientCertAuth: boolean;
  /** User authentication is on right now. */
  readonly authEnabled: () => boolean;
}

const NONE: FlatHeaders = [];

function corsHeaders(origin: string): FlatHeaders {
  return [
    "Access-Control-Allow-Headers",
    "accept, content-type, authorization",
    "Access-Control-Allow-Methods",
    "POST, GET, OPTIONS, PUT, DELETE",
    "Access-Control-Allow-Origin",
    origin,
  ];
}

function isTls(socket: Socket): socket is TLSSocket {
  return "encrypted" in socket && socket.encrypted === true;
}

/** The CommonName of the client's verified certificate, or "" without one. */
export function commonNameOf(socket: Socket): string {
  if (!isTls(socket) || !socket.authorized) return "";
  // Like Go, use the last of several CNs. Node's types declare only one.
  const names = (socket.getPeerCertificate() as { subject?: { CN?: string | readonly string[] } } | null)?.subject?.CN ?? "";
  return typeof names === "string" ? names : (names.at(-1) ?? "");
}

export class AccessControl {
  readonly #origins: ReadonlySet<string> | undefined;
  readonly #hosts: ReadonlySet<string> | undefined;
  readonly #options: AccessOptions;
  readonly #anyOrigin = corsHeaders("*");

  constructor(options: AccessOptions) {
    this.#options = options;
    this.#origins = options.cors.length === 0 || options.cors.includes("*") ? undefined : new Set(options.cors);
    this.#hosts = options.hostWhitelist.length === 0 || options.hostWhitelist.includes("*") ? undefined : new Set(options.hostWhitelist);
  }

  /** True if every origin is allowed. */
  get anyOrigin(): boolean {
    return this.#origins === undefined;
  }

  /**
   * The CORS headers for the response to this request. If every origin is allowed, this is always
   * the same object.
   */
  corsHeaders(req: IncomingMessage): FlatHeaders {
    if (this.#origins === undefined) return this.#anyOrigin;
    const origin = req.headers.origin;
    return origin !== undefined && this.#origins.has(origin) ? corsHeaders(origin) : NONE;
  }

  /**
   * The reason to reject the request, or undefined if it is allowed. `host` overrides the Host
   * header.
   */
  rejection(req: IncomingMessage, gatewayPath: boolean, host?: string): Rejection | undefined {
    if (!isTls(req.socket)) {
      if (this.#hosts === undefined) return undefined;
      const name = withoutPort(host ?? req.headers.host ?? "");
      return this.#hosts.has(name) ? undefined : { status: 421, text: unknownHostText(name) };
    }
    if (!gatewayPath || !this.#options.clientCertAuth || !this.#options.authEnabled()) return undefined;
    if (commonNameOf(req.socket) === "") return undefined;
    return { status: 400, text: "CommonName of client sending a request against gateway will be ignored and not used as expected" };
  }
}

interface Rejection {
  readonly status: number;
  readonly text: string;
}

/**
 * The host name of a Host header. A value that has no port or is not an address is returned
 * unchanged.
 */
export function withoutPort(host: string): string {
  const bracketed = /^\[([^\]]*)\]:[^:]*$/.exec(host);
  if (bracketed !== null) return bracketed[1] ?? "";
  const colon = host.indexOf(":");
  return colon < 0 || host.includes("[") || host.indexOf(":", colon + 1) >= 0 ? host : host.slice(0, colon);
}

function unknownHostText(host: string): string {
  return `
etcd received your request, but the Host header was unrecognized.

To fix this, choose one of the following options:
- Enable TLS, then any HTTPS request will be allowed.
- Add the hostname you want to use to the whitelist in settings.
  - e.g. etcd --host-whitelist ${JSON.stringify(host)}

This requirement has been added to help prevent "DNS Rebinding" attacks (CVE-2018-5702).
`;
}
