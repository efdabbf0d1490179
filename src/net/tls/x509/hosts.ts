/** Host name verification. Only subject alternative names count, not the common name. */
import { equalBytes } from "../../../base/bytes/bytes.ts";
import { ipBytes, ipText } from "../../../base/net/ip-address.ts";
import type { Certificate } from "./certificate.ts";

/** `host` is a name or an address, the latter also in brackets. */
export function isForHost({ names }: Pick<Certificate, "names">, host: string): boolean {
  const address = addressOf(host);
  if (address !== undefined) return (names?.addresses ?? []).some((one) => equalBytes(address, asLong(one)));
  const wanted = host.toLowerCase();
  return (names?.hosts ?? []).some((pattern) => matches(pattern.toLowerCase(), wanted));
}

/** The certificate's addresses if `host` is an address, and otherwise its DNS names. */
export function hostsOf({ names }: Pick<Certificate, "names">, host: string): readonly string[] {
  return addressOf(host) === undefined ? (names?.hosts ?? []) : (names?.addresses ?? []).map(ipText);
}

/** Also of one in brackets. */
function addressOf(host: string): Uint8Array | undefined {
  return ipBytes(/^\[(.+)\]$/.exec(host)?.[1] ?? host);
}

function asLong(address: Uint8Array): Uint8Array {
  return address.length === 4 ? Uint8Array.of(0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff, ...address) : address;
}

/** A wildcard matches exactly the first label. Invalid host names must match literally. */
function matches(pattern: string, host: string): boolean {
  const plain = host.replace(/\.$/, "");
  if (!isHostName(plain) || !isHostName(pattern.replace(/^\*\./, ""))) return pattern === host && !/^\.?$/.test(host);
  return pattern.startsWith("*.") ? pattern.slice(1) === plain.replace(/^[^.]+/, "") : pattern === plain;
}

function isHostName(text: string): boolean {
  return text.split(".").every((label) => /^[a-z0-9_][a-z0-9_-]*$/.test(label));
}
