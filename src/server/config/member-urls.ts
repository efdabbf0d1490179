import { rpcError } from "../../api/rpc-errors.ts";

const SCHEMES = new Set(["http:", "https:"]);

/**
 * Peer URLs as MemberAdd takes them: at least one; scheme http or https with host:port and no path,
 * or unix or unixs with a path. Returns them sorted.
 * @throws bad-member-urls
 */
export function checkMemberUrls(urls: readonly string[]): string[] {
  if (urls.length === 0) throw rpcError("bad-member-urls");
  const checked = urls.map((url) => url.trim());
  for (const url of checked) {
    // What follows is the path of a socket file.
    if (/^unixs?:\/\/./.test(url)) continue;
    const match = /^([a-z]+:)\/\/([^/?#]+)\/?$/.exec(url);
    if (match === null || !SCHEMES.has(match[1] as string)) throw rpcError("bad-member-urls");
    if (!/^(?:\[[0-9a-fA-F:.%]+\]|[^:[\]]*):\d{1,5}$/.test(match[2] as string)) throw rpcError("bad-member-urls");
  }
  return checked.sort();
}
