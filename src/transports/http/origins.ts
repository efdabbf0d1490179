/**
 * Keeps other websites from using a member without authentication through a visitor's browser. CORS
 * alone only hides responses: a page can still send a plain POST, and open a WebSocket. Browsers
 * add `Origin` to both, and a request without it is never rejected here.
 */
import type { IncomingMessage } from "node:http";
import { isIP } from "node:net";

const LOOPBACK = /^(?:::ffff:)?127\.|^::1$/;

/** Whether the page was served from the address that it calls. */
export function isSameOrigin({ headers }: IncomingMessage, host: string): boolean {
  // The second header also works behind a reverse proxy that rewrites `Host`.
  return hostOf(headers.origin ?? "") === host.toLowerCase() || headers["sec-fetch-site"] === "same-origin";
}

function hostOf(origin: string): string | undefined {
  return URL.canParse(origin) ? new URL(origin).host : undefined;
}

/**
 * Whether a foreign site may have pointed its name at this loopback address (DNS rebinding). Its page
 * then has the same origin as the member. Browsers resolve `localhost` and its subdomains themselves.
 */
export function mayBeRebound({ socket }: IncomingMessage, hostName: string): boolean {
  const name = hostName.toLowerCase().replace(/^\[(.*)\]$/, "$1");
  return LOOPBACK.test(socket.localAddress ?? "") && isIP(name) === 0 && name !== "localhost" && !name.endsWith(".localhost");
}

/** The origins of `--cors`, also as browsers send them: in lower case, and without a default port. */
export function withBrowserForms(origins: readonly string[]): Set<string> {
  return new Set(
    origins.flatMap((origin) => (/^https?:/.test(origin) && URL.canParse(origin) ? [origin, new URL(origin).origin] : origin)),
  );
}
