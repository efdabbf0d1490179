/**
 * Parses request targets like Go's net/http, which etcd uses: escapes are decoded before routing,
 * non-canonical paths are redirected, and invalid escapes are rejected.
 */

export const GATEWAY_PREFIX = "/v3/";
/** Rewritten to {@link GATEWAY_PREFIX}, for clients of old releases. */
export const BETA_PREFIX = "/v3beta/";

export interface Target {
  /** Decoded; one char per byte. */
  readonly path: string;
  /** As sent. */
  readonly escapedPath: string;
  /** What follows the question mark; undefined without one. */
  readonly query: string | undefined;
  /** The host of an absolute-form target (`http://host/path`). It overrides the Host header. */
  readonly host: string | undefined;
}

/** Returns undefined if the target is malformed. Rewrites `/v3beta/` to `/v3/`. */
export function parseTarget(url: string): Target | undefined {
  let rest = url;
  let host: string | undefined;
  const absolute = /^[a-z][a-z0-9+.-]*:\/\/([^/?]*)/i.exec(url);
  if (absolute !== null) {
    host = absolute[1] ?? "";
    rest = url.slice(absolute[0].length);
    if (!rest.startsWith("/")) rest = `/${rest}`;
  }
  if (!rest.startsWith("/")) return undefined;
  const mark = rest.indexOf("?");
  const escapedPath = mark < 0 ? rest : rest.slice(0, mark);
  const path = decodePath(escapedPath);
  if (path === undefined) return undefined;
  const query = mark < 0 ? undefined : rest.slice(mark + 1);
  if (!path.startsWith(BETA_PREFIX)) return { path, escapedPath, query, host };
  const current = GATEWAY_PREFIX + path.slice(BETA_PREFIX.length);
  return { path: current, escapedPath: encodePath(current), query, host };
}

/** Whether the target's path is canonical. Other targets are redirected. */
export function isClean({ escapedPath }: Target): boolean {
  return cleanPath(escapedPath) === escapedPath;
}

function decodePath(escaped: string): string | undefined {
  if (!escaped.includes("%")) return escaped;
  if (/%(?![0-9a-fA-F]{2})/.test(escaped)) return undefined;
  return escaped.replace(/%([0-9a-fA-F]{2})/g, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)));
}

/**
 * The canonical path: one leading slash, and no empty, `.` or `..` segments. A trailing slash is
 * kept.
 */
export function cleanPath(path: string): string {
  // Nearly all paths are already canonical.
  if (path.startsWith("/") && !path.includes("//") && !path.includes("/.")) return path;
  const parts: string[] = [];
  for (const part of path.split("/")) {
    if (part === "..") parts.pop();
    else if (part !== "" && part !== ".") parts.push(part);
  }
  const clean = `/${parts.join("/")}`;
  return path.endsWith("/") && clean !== "/" ? `${clean}/` : clean;
}

/** Escapes a path (one char per byte) for a Location header. */
export function encodePath(path: string): string {
  return path.replace(/[^A-Za-z0-9\-_.~$&+,/:;=@]/g, (char) => `%${char.charCodeAt(0).toString(16).toUpperCase().padStart(2, "0")}`);
}
