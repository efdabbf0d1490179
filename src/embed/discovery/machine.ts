/** This machine's view of the network: its name, its addresses and its resolver. */
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { isIP } from "node:net";
import { hostname, networkInterfaces } from "node:os";
import { sharedLookup } from "../../base/system/lookup.ts";
import { type ParsedUrl, withAddress } from "../../config/urls.ts";

export interface Machine {
  readonly hostname: string;
  /** The addresses of a host name. Empty if it does not resolve. */
  resolve(host: string): Promise<readonly string[]>;
  isLocal(address: string): boolean;
  /** The local address from which `address` is reached, if there is a route. */
  routeTo(address: string): Promise<string | undefined>;
}

export function systemMachine(): Machine {
  return {
    hostname: hostname().toLowerCase(),
    resolve: (host) =>
      new Promise((resolve) => {
        // An error is no reason to stop: the name of a replica that is down often does not exist.
        sharedLookup(host, { all: true }, (_error, found) => resolve(Array.isArray(found) ? found.map(({ address }) => address) : []));
      }),
    isLocal: (address) =>
      address.startsWith("127.") || Object.values(networkInterfaces()).some((list) => list?.some((one) => one.address === address)),
    async routeTo(address) {
      // Connecting a UDP socket selects the route and sends nothing.
      const socket = createSocket(isIP(address) === 6 ? "udp6" : "udp4");
      try {
        await once(socket.bind({ exclusive: true }), "listening");
        socket.connect(9, address);
        await once(socket, "connect");
        return socket.address().address;
      } catch {
        return undefined;
      } finally {
        socket.close();
      }
    },
  };
}

/** The peer URLs of all replicas that a DNS name resolves to. */
export async function urlsBehind(url: ParsedUrl, machine: Machine): Promise<readonly string[]> {
  return (await addressesOf(url, machine)).map((host) => withAddress(url, { host }).text);
}

/** A dual-stack replica counts once, by its IPv4 address. */
export async function addressesOf({ host }: ParsedUrl, machine: Machine): Promise<readonly string[]> {
  const all = isIP(host) === 0 ? [...new Set(await machine.resolve(host))] : [host];
  const v4 = all.filter((address) => isIP(address) === 4);
  return v4.length > 0 ? v4 : all;
}
