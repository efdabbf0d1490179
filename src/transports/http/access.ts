/**
 * HTTP access control on the client port: host names (against DNS rebinding), origins (CORS), and
 * client certificates on the gateway.
 */
import type { IncomingMessage } from "node:http";
import type { Socket } from "node:net";
import type { TLSSocket } from "node:tls";
import { isSameOrigin, mayBeRebound, withBrowserForms } from "./origins.ts";
import type { FlatHeaders } from "./responses.ts";

export interface AccessOptions {
  /** Allowed origins, or `*`. An empty list allows none without authentication, and all with it. */
  readonly cors: readonly string[];
  /** Allowed host names without port, or `*`, for plaintext only. If empty, see `mayBeRebound`. */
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
  readonly #origins: ReadonlySet<string>;
  readonly #hosts: ReadonlySet<string> | undefined;
  readonly #options: AccessOptions;
  readonly #anyOrigin = corsHeaders("*");

  constructor(options: AccessOptions) {
    this.#options = options;
    this.#origins = withBrowserForms(options.cors);
    this.#hosts = options.hostWhitelist.length === 0 || options.hostWhitelist.includes("*") ? undefined : new Set(options.hostWhitelist);
  }

  /** True if the user has allowed every origin. */
  get anyOrigin(): boolean {
    return this.#origins.has("*");
  }

  /**
   * The CORS headers for the response to this request. If every origin is allowed, this is always
   * the same object.
   */
  corsHeaders(req: IncomingMessage): FlatHeaders {
    const { origin } = req.headers;
    if (this.anyOrigin || (this.#origins.size === 0 && (origin === undefined || this.#options.authEnabled()))) return this.#anyOrigin;
    return origin !== undefined && this.#origins.has(origin) ? corsHeaders(origin) : NONE;
  }

  /**
   * The reason to reject the request, or undefined if it is allowed. `host` overrides the Host
   * header.
   */
  rejection(req: IncomingMessage, route: Route, host = req.headers.host ?? ""): Rejection | undefined {
    return this.#etcdRejection(req, route, host) ?? this.#pageRejection(req, route, host);
  }

  #pageRejection(req: IncomingMessage, route: Route, host: string): Rejection | undefined {
    const { origin } = req.headers;
    if (origin === undefined || this.anyOrigin || this.#origins.has(origin) || this.#options.authEnabled()) return undefined;
    // A preflight has no effect, and fails without the CORS headers.
    if (req.method === "OPTIONS") return undefined;
    if (route !== "console" && !isSameOrigin(req, host)) return { status: 403, text: foreignOriginText(origin) };
    const name = withoutPort(host);
    const isUnknown = this.#options.hostWhitelist.length === 0 && !isTls(req.socket) && mayBeRebound(req, name);
    return isUnknown ? { status: 421, text: reboundHostText(name, origin) } : undefined;
  }

  #etcdRejection(req: IncomingMessage, route: Route, host: string): Rejection | undefined {
    if (!isTls(req.socket)) {
      if (this.#hosts === undefined) return undefined;
      const name = withoutPort(host);
      return this.#hosts.has(name) ? undefined : { status: 421, text: unknownHostText(name) };
    }
    if (route !== "gateway" || !this.#options.clientCertAuth || !this.#options.authEnabled()) return undefined;
    if (commonNameOf(req.socket) === "") return undefined;
    return { status: 400, text: "CommonName of client sending a request against gateway will be ignored and not used as expected" };
  }
}

/** The console rejects other origins itself, in a way that works behind any reverse proxy. */
type Route = "gateway" | "console" | "other";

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

function foreignOriginText(origin: string): string {
  return `holdfast: pages of the origin ${JSON.stringify(origin)} may not use this member. Add it to --cors, or enable authentication.`;
}

/** etcd's advice, a list of host names, would also apply to probes and to local clients. */
function reboundHostText(host: string, origin: string): string {
  const finding = `a page has called this member under the name ${JSON.stringify(host)}, which could be DNS rebinding`;
  return `holdfast: ${finding}. If the page is yours, such as behind a reverse proxy, add ${JSON.stringify(origin)} to --cors.`;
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
