/**
 * Parses and formats IPv4 and IPv6 addresses, with `net.isIP` and the URL parser. `ipaddr.js` would
 * add several milliseconds to every start, and reads `::1.2.3.4` as an IPv4 address, unlike Go.
 */
import { hexText } from "../bytes/bytes.ts";
import { lateBuiltin } from "../system/builtin.ts";

/**
 * Parses an address into 16 bytes. IPv4 is mapped to `::ffff:a.b.c.d`, so both notations are equal.
 * Returns undefined for invalid input. Zones are not supported.
 */
export function ipBytes(text: string): Uint8Array | undefined {
  const family = lateBuiltin<{ isIP(text: string): number }>("node:net").isIP(text);
  if (family === 0 || text.includes("%")) return undefined;
  const halves = shortest(family === 4 ? `::ffff:${text}` : text).split("::");
  const [head = [], tail = []] = halves.map((half) => half.match(/\w+/g)?.map((group) => Number.parseInt(group, 16)));
  const groups = [...head, ...new Uint16Array(8 - head.length - tail.length), ...tail];
  return Uint8Array.from(groups.flatMap((group) => [group >> 8, group & 0xff]));
}

/** Formats 4 or 16 bytes. IPv6 uses its shortest form. */
export function ipText(address: Uint8Array): string {
  return address.length === 4 ? address.join(".") : shortest(hexText(address).replace(/.{4}(?!$)/g, "$&:"));
}

function shortest(ipv6: string): string {
  return new URL(`http://[${ipv6}]`).hostname.slice(1, -1);
}

/** A link-local address without its zone, the `%eth0` that names the interface. */
export function withoutZone(host: string): string {
  return host.replace(/%.*/, "");
}
