/** Derives from the configuration whether the console is enabled, and its URL. */
import type { ResolvedConfig } from "../../config/config.ts";
import { isSocketFile, parseUrl, withAddress } from "../../config/urls.ts";

/** In `auto` mode, disabling the JSON gateway also disables the console. */
export function consoleMode({
  console: mode,
  enableGrpcGateway,
}: Pick<ResolvedConfig, "console" | "enableGrpcGateway">): ResolvedConfig["console"] {
  return mode === "auto" && !enableGrpcGateway ? "off" : mode;
}

const EVERY_ADDRESS: ReadonlySet<string> = new Set(["0.0.0.0", "::", ""]);

/**
 * The URL to open in a browser, or undefined if there is none. `everywhere` means that the console
 * is also served on addresses other than loopback.
 */
export function consoleUrl(urls: readonly string[], everywhere: boolean): string | undefined {
  const addresses = urls.map(parseUrl).filter((url) => !isSocketFile(url));
  const here = addresses.find(({ host }) => EVERY_ADDRESS.has(host) || host === "localhost" || host === "::1" || host.startsWith("127."));
  const found = here ?? (everywhere ? addresses[0] : undefined);
  if (found === undefined) return undefined;
  return `${(EVERY_ADDRESS.has(found.host) ? withAddress(found, { host: "localhost" }) : found).text}/console/`;
}
