/** Determines this replica's own peer address, because all replicas have the same configuration. */
import { isIP } from "node:net";
import { ConfigError } from "../../config/config.ts";
import { type ParsedUrl, withAddress } from "../../config/urls.ts";
import { addressesOf, type Machine } from "../discovery/machine.ts";

export type Peers = {
  /** The first entry of the list, or the DNS name. It supplies the default scheme and port. */
  readonly first: ParsedUrl;
  /** The `address` option. */
  readonly own: ParsedUrl | undefined;
} & ({ readonly kind: "list"; readonly urls: readonly ParsedUrl[] } | { readonly kind: "dns"; readonly expect: number });

export interface OwnAddress {
  /** The peer URL to advertise. */
  readonly url: ParsedUrl;
  /** The IP address to listen on. */
  readonly listenHost: string;
}

/** Debian maps the machine's own name to this address, which no other machine can reach. */
const OWN_NAME_ADDRESS = "127.0.1.1";

/**
 * Returns the address, or the reason why it is not known yet.
 * @throws ConfigError if several peers could be this process
 */
export async function findOwnAddress(peers: Peers, machine: Machine, hasData: boolean): Promise<OwnAddress | string> {
  if (peers.kind === "list") return inList(peers.urls, peers, machine, hasData);
  if (peers.own !== undefined) return listeningAt(peers.own, machine);
  const addresses = await addressesOf(peers.first, machine);
  const local = addresses.filter((address) => machine.isLocal(address)).map((host) => withAddress(peers.first, { host }));
  const url = onlyOne(local);
  if (url !== undefined) return { url, listenHost: url.host };
  return (
    `${peers.first.host} resolves to ${addresses.join(", ") || "nothing"}, and not to this machine; ` +
    "in Kubernetes it must be a headless Service with publishNotReadyAddresses"
  );
}

async function inList(urls: readonly ParsedUrl[], { first, own }: Peers, machine: Machine, hasData: boolean): Promise<OwnAddress | string> {
  const addresses = await Promise.all(urls.map((url) => addressesOf(url, machine)));
  for (const [at, { host }] of urls.entries()) {
    // Every replica behind such a name would take itself for that peer.
    const all = addresses[at] ?? [];
    if (all.length < 2 || all.every((address) => machine.isLocal(address))) continue;
    const message = `the peer ${host} resolves to several addresses (${all.join(", ")}); pass a name for all replicas as dns, not as peers`;
    throw new ConfigError([{ setting: "peers", message }]);
  }
  if (own !== undefined) return listeningAt(own, machine);
  // DNS may still have this address under the name of a numbered sibling, which had it before.
  const stem = (host: string): string | undefined => /^([^.]*[-a-z])\d+(\.|$)/.exec(host)?.[1];
  const isSibling = (host: string): boolean =>
    stem(host) !== undefined && stem(host) === stem(machine.hostname) && host.split(".")[0] !== machine.hostname.split(".")[0];
  const local = urls.filter(({ host }, at) => !isSibling(host) && addresses[at]?.some((address) => machine.isLocal(address)));
  // After a pod's restart, DNS may lack its name or still have its previous address.
  const named = urls.filter(({ host }) => isIP(host) === 0 && (host === machine.hostname || host.startsWith(`${machine.hostname}.`)));
  const url = onlyOne(named.length === 1 || local.length === 0 ? named : local);
  if (url !== undefined) return listeningAt(url, machine);
  // A name that does not resolve yet may be this machine's. A member with data does not wait for
  // it, because the membership follows its address.
  const unresolved = urls.filter((_, at) => addresses[at]?.length === 0).map(({ host }) => host);
  if (unresolved.length > 0 && !hasData) return `no peer is this machine, and these do not resolve: ${unresolved.join(", ")}`;
  for (const address of addresses.flat()) {
    const host = await machine.routeTo(address);
    if (host !== undefined) return { url: withAddress(first, { host }), listenHost: host };
  }
  return `none of the peers ${urls.map(({ host }) => host).join(", ")} resolves to an address that this machine can reach`;
}

function onlyOne(urls: readonly ParsedUrl[]): ParsedUrl | undefined {
  if (urls.length <= 1) return urls[0];
  const message = `several peers are on this machine (${urls.map(({ text }) => text).join(", ")}); set address to the one of this replica`;
  throw new ConfigError([{ setting: "address", message }]);
}

async function listeningAt(url: ParsedUrl, machine: Machine): Promise<OwnAddress> {
  const addresses = await addressesOf(url, machine);
  const local = addresses.find((address) => machine.isLocal(address) && (address !== OWN_NAME_ADDRESS || url.host === address));
  return { url, listenHost: local ?? (isIP(addresses[0] ?? "") === 6 ? "::" : "0.0.0.0") };
}
