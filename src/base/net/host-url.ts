/** Parses URLs whose host may be an IPv6 address with a zone (RFC 6874), which `URL` rejects. */

const ZONE = /^(\w+:\/\/\[[\da-f:.]+)%25([\w.~-]+)(?=\])/i;

export interface HostUrl {
  /** Without the zone. */
  readonly url: URL;
  /** As a socket takes it: `fe80::1%eth0` for `[fe80::1%25eth0]`. */
  readonly host: string;
}

/** Undefined if `text` is no URL. */
export function parseHostUrl(text: string): HostUrl | undefined {
  const zone = ZONE.exec(text)?.[2];
  const plain = text.replace(ZONE, "$1");
  if (!URL.canParse(plain)) return undefined;
  const url = new URL(plain);
  const address = url.hostname.replace(/^\[(.*)\]$/, "$1");
  return { url, host: zone === undefined ? address : `${address}%${zone}` };
}
