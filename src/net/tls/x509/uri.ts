/**
 * The host of a URI name, found as Go's net/url finds it. Name constraints are checked against this
 * host, so any other reading would let a name escape them. The WHATWG `URL` class reads
 * differently.
 */
import { ipBytes } from "../../../base/net/ip-address.ts";

const BAD_ESCAPE = /%(?![0-9A-Fa-f]{2})/;
const USER_INFO = /^[\w\-.:~!$&'()*+,;=%@]*$/;
/** Other escapes are invalid in a host, or stand for characters that a domain cannot have. */
const HOST = /^(?:[\w\-.:~!$&'()*+,;=\]<>"]|%25)*$/;

/**
 * With its port; empty if the URI has no host; undefined if the URI is malformed. `uri` is ASCII.
 */
export function hostAndPortOf(uri: string): string | undefined {
  // The fragment and the query end the authority, whatever they contain.
  const [, beforeFragment = "", fragment = ""] = /^([^#]*)#?(.*)$/s.exec(uri) ?? [];
  if (/[^ -~]/.test(beforeFragment) || BAD_ESCAPE.test(fragment)) return undefined;
  const [, scheme, rest = ""] = /^(?:([A-Za-z][A-Za-z0-9+.-]*):)?([^?]*)/.exec(beforeFragment) ?? [];
  const isOpaque = scheme !== undefined && !rest.startsWith("/");
  if (isOpaque) return "";
  if (/^[^/]*:/.test(rest) || BAD_ESCAPE.test(rest)) return undefined;
  const authority = /^\/\/([^/]*)/.exec(rest)?.[1] ?? "";
  const at = authority.lastIndexOf("@");
  const host = authority.slice(at + 1);
  return USER_INFO.test(authority.slice(0, at + 1)) && isHostAndPort(host, scheme ?? "") ? host.replaceAll("%25", "%") : undefined;
}

function isHostAndPort(host: string, scheme: string): boolean {
  if (host.startsWith("[")) {
    const address = /^\[([^%\]]*)(?:%25[\w.~-]+)?\](?::\d*)?$/.exec(host)?.[1] ?? "";
    return address.includes(":") && ipBytes(address) !== undefined;
  }
  // Other schemes may list several hosts with ports.
  const portAt = /^https?$/i.test(scheme) ? host.indexOf(":") : host.lastIndexOf(":");
  return HOST.test(host) && (portAt < 0 || /^:\d*$/.test(host.slice(portAt)));
}
