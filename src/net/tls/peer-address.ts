/** Checks that a peer connects from an address that its certificate covers. */

import { equalBytes } from "../../base/bytes/bytes.ts";
import { ipBytes, ipText, withoutZone } from "../../base/net/ip-address.ts";
import { unmapped } from "../../base/net/remote-address.ts";
import { SharedLookups } from "../../base/net/shared-lookups.ts";
import { systemClock } from "../../base/system/clock.ts";
import { queuedLookup } from "../../base/system/lookup.ts";
import type { Certificate } from "./x509/certificate.ts";
import { isForHost } from "./x509/hosts.ts";

/** Returns why the peer at address `from` is rejected, or undefined if it is accepted. */
export async function addressRefusal(certificate: Certificate, from: string): Promise<string | undefined> {
  const { hosts, addresses } = certificate.names ?? { hosts: [], addresses: [] };
  const address = unmapped(withoutZone(from));
  if ((hosts.length === 0 && addresses.length === 0) || isForHost(certificate, address)) return undefined;
  if (hosts.length === 0) return `x509: certificate is valid for ${addresses.map(ipText).join(", ")}, not ${address}`;
  if (await coversAddress(hosts, address, await systemResolver())) return undefined;
  return `tls: ${JSON.stringify(address)} does not match any of DNSNames [${hosts.map((host) => JSON.stringify(host)).join(" ")}]`;
}

/** A lookup that fails returns no results. */
export interface NameResolver {
  /** The one name that the system resolver reports for an address. */
  primaryName(address: string): Promise<readonly string[]>;
  /** Every PTR record of an address, and its aliases in the hosts file. */
  allNames(address: string): Promise<readonly string[]>;
  addresses(name: string): Promise<readonly string[]>;
}

/**
 * As in etcd, the DNS names of a certificate cover an address if any reverse name of the address
 * matches one of them, or if one of them resolves to the address.
 *
 * `allNames` comes last: it queries DNS even for hosts that are in the hosts file, and would delay
 * their handshakes where no DNS server responds.
 */
export async function coversAddress(hosts: readonly string[], address: string, resolver: NameResolver): Promise<boolean> {
  const exact = hosts.filter((host) => !host.startsWith("*."));
  const suffixes = hosts.filter((host) => host.startsWith("*.")).map((host) => host.slice(1));
  const wanted = ipBytes(address);

  const anyResolves = async (names: readonly string[]): Promise<boolean> => {
    for (const name of names) {
      const found = (await resolver.addresses(name)).map((one) => ipBytes(one));
      if (found.some((one) => one !== undefined && wanted !== undefined && equalBytes(one, wanted))) return true;
    }
    return false;
  };
  const anyMatches = async (reverseNames: readonly string[]): Promise<boolean> => {
    const names = reverseNames.map((name) => name.replace(/\.$/, ""));
    if (names.some((name) => exact.includes(name) || suffixes.some((suffix) => name.endsWith(suffix)))) return true;
    return anyResolves(names.flatMap((name) => withoutSearchDomain(name, suffixes)));
  };

  return (
    (await anyMatches(await resolver.primaryName(address))) ||
    (await anyResolves(exact)) ||
    (await anyMatches(await resolver.allNames(address)))
  );
}

/**
 * Reverse names are fully qualified (`pod.service.ns.svc.cluster.local`), while a wildcard may rely
 * on the search domain (`*.service.ns.svc`). This returns the short names that the wildcards match.
 * A short name proves nothing until it resolves to the peer's address: any domain may contain it.
 */
function withoutSearchDomain(name: string, suffixes: readonly string[]): string[] {
  const [label = ""] = name.split(".");
  return suffixes.map((suffix) => label + suffix).filter((short) => name.startsWith(`${short}.`));
}

let lookups: SharedLookups<readonly string[]> | undefined;

/** The peer gives up before slow lookups end. Its next attempt then finds their results. */
async function systemResolver(): Promise<NameResolver> {
  // Loaded on demand: most members never need it.
  const { default: dns } = await import("node:dns/promises");
  const shared = (kind: string, lookUp: (subject: string) => Promise<string[]>) => (subject: string) => {
    lookups ??= new SharedLookups(systemClock());
    return lookups.get(`${kind} ${subject}`, () => lookUp(subject).catch(() => []));
  };
  return {
    primaryName: shared("name", (address) => queuedLookup(address, async () => [(await dns.lookupService(address, 0)).hostname])),
    allNames: shared("names", (address) => new dns.Resolver({ timeout: 1000, tries: 2 }).reverse(address)),
    addresses: shared("addresses", (name) =>
      queuedLookup(name, async () => (await dns.lookup(name, { all: true })).map((one) => one.address)),
    ),
  };
}
