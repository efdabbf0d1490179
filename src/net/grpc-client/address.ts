/** Parses server addresses. */
import { isIP } from "node:net";
import { parseHostUrl } from "../../base/net/host-url.ts";
import { withoutZone } from "../../base/net/ip-address.ts";

export interface Address {
  readonly secure: boolean;
  readonly host: string;
  readonly port: number;
  /** The path of a Unix socket, used instead of host and port. */
  readonly path: string | undefined;
}

/** The default client port. */
export const CLIENT_PORT = 2379;

/**
 * Parses `http://host:port`, `https://host:port`, `unix://path` or `unixs://path`. Returns
 * undefined for anything else.
 */
export function addressOf(url: string, defaultPort: number): Address | undefined {
  const [, scheme, rest = ""] = /^(https?|unixs?):\/\/(.+)$/.exec(url) ?? [];
  if (scheme === undefined) return undefined;
  const secure = scheme.endsWith("s");
  if (scheme.startsWith("unix")) return { secure, host: "localhost", port: 0, path: rest };
  const parsed = parseHostUrl(url);
  if (parsed === undefined) return undefined;
  const { port } = parsed.url;
  // `URL` omits a port that is the scheme's default.
  const shown = port !== "" ? Number(port) : /:\d+\/?$/.test(rest) ? (secure ? 443 : 80) : defaultPort;
  return { secure, host: parsed.host, port: shown, path: undefined };
}

/** The value of the `:authority` header. */
export function authorityOf({ path, host, port }: Address): string {
  if (path !== undefined) return "localhost";
  return `${isIP(host) === 6 ? `[${withoutZone(host)}]` : host}:${port}`;
}
