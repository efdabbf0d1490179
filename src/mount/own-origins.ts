/**
 * Decides whether a request comes from the console's own page, or from a page of another origin.
 *
 * The member relies on a failed CORS preflight, but an app's CORS middleware may approve it before
 * the console sees it. `Sec-Fetch-Site` decides instead, and `Origin` where browsers omit that
 * header: over HTTP under a host name. The origin must then match `Host`.
 *
 * A proxy may rewrite `Host`, so the page can also announce its origin in a GET request with a
 * custom header. A browser omits `Origin` from such a request only if it is same-origin, so no
 * other page can forge the announcement.
 *
 * Alternatives fail here. With permissive CORS, any page can set `X-Forwarded-Host`. Over HTTP, a
 * page on a sibling subdomain can set cookies. Replicas need not share a secret to sign a token.
 */
import type { IncomingHttpHeaders } from "node:http";
import { CONSOLE_HEADER } from "../console/ui/contract.ts";

const ORIGINS_MAX = 100;

export class OwnOrigins {
  /** Oldest first. A page whose origin was dropped announces it again. */
  readonly #announced = new Set<string>();

  /** True also for a navigation and for a client that is not a browser, which send no `Origin`. */
  includes({ origin, host, "sec-fetch-site": site }: IncomingHttpHeaders): boolean {
    if (origin === undefined) return true;
    if (site !== undefined) return site === "same-origin";
    return this.#announced.has(origin) || (URL.canParse(origin) && new URL(origin).host === host);
  }

  /** Returns false unless these are the headers of a same-origin announcement. */
  announce(headers: IncomingHttpHeaders): boolean {
    const origin = String(headers[CONSOLE_HEADER]);
    if (headers.origin !== undefined || !URL.canParse(origin)) return false;
    this.#announced.add(origin);
    const [oldest = ""] = this.#announced;
    if (this.#announced.size > ORIGINS_MAX) this.#announced.delete(oldest);
    return true;
  }
}
