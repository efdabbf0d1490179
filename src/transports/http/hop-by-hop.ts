/**
 * Headers that apply to a single connection and must not be forwarded (RFC 9110, section 7.6.1).
 */

const HOP_BY_HOP: ReadonlySet<string> = new Set(["connection", "keep-alive", "proxy-connection", "transfer-encoding", "upgrade", "te"]);

export function isHopByHop(name: string): boolean {
  return HOP_BY_HOP.has(name.toLowerCase());
}

/** The end-to-end headers in Node's `rawHeaders`, with their order and case preserved. */
export function endToEndHeaders(raw: readonly string[]): [name: string, value: string][] {
  const headers: [string, string][] = [];
  for (let i = 0; i + 1 < raw.length; i += 2) {
    const name = raw[i] as string;
    if (!isHopByHop(name)) headers.push([name, raw[i + 1] as string]);
  }
  return headers;
}
