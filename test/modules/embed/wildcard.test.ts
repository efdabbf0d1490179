/** The address 0.0.0.0 on each kind of listener. */
import { once } from "node:events";
import { createServer } from "node:net";
import { networkInterfaces } from "node:os";
import { expect, it, onTestFinished } from "vitest";
import { remoteAddressOf } from "../../../src/base/net/remote-address.ts";
import { bindFirst, hostsToBind } from "../../../src/base/net/wildcard.ts";
import type { EtcdConfig } from "../../../src/config/config.ts";
import { startEtcd } from "../../../src/embed/start-etcd.ts";
import { freePorts } from "../../support/free-ports.ts";

const HAS_IPV6 = Object.values(networkInterfaces()).some((all) => all?.some(({ address }) => address === "::1"));

/** Starts a member with a client, a peer and a metrics port, from `first` on. */
async function start(first: number, hosts: readonly string[]): Promise<void> {
  const urls = (at: number): string[] => hosts.map((host) => `http://${host}:${first + at}`);
  const peer = `http://127.0.0.1:${first + 1}`;
  const listen: EtcdConfig = { listenClientUrls: urls(0), listenPeerUrls: urls(1), listenMetricsUrls: urls(2) };
  const advertise: EtcdConfig = { advertiseClientUrls: `http://127.0.0.1:${first}`, initialAdvertisePeerUrls: peer };
  const member = await startEtcd({ name: "a", inMemory: true, initialCluster: `a=${peer}`, ...listen, ...advertise });
  onTestFinished(() => member.close());
  await member.ready;
}

function served(first: number, host: string): Promise<boolean[]> {
  const isOk = (url: string): Promise<boolean> =>
    fetch(url).then(
      ({ ok }) => ok,
      () => false,
    );
  return Promise.all(["version", "version", "health"].map((path, at) => isOk(`http://${host}:${first + at}/${path}`)));
}

it.each([
  { hosts: ["0.0.0.0"], overIpv6: HAS_IPV6 },
  { hosts: ["127.0.0.1"], overIpv6: false },
  ...(HAS_IPV6 ? [{ hosts: ["0.0.0.0", "[::1]"], overIpv6: true }] : []),
])("listeners on $hosts serve IPv4, and IPv6: $overIpv6", async ({ hosts, overIpv6 }) => {
  const first = await freePorts(3);
  await start(first, hosts);
  expect(await served(first, "127.0.0.1")).toEqual([true, true, true]);
  expect(await served(first, "[::1]")).toEqual([overIpv6, overIpv6, overIpv6]);
});

it("listeners on 0.0.0.0 serve IPv4 if IPv6 cannot be bound", async () => {
  const first = await freePorts(3);
  for (const at of HAS_IPV6 ? [0, 1, 2] : []) {
    const other = createServer().listen(first + at, "::1");
    onTestFinished(() => void other.close());
    await once(other, "listening");
  }
  await start(first, ["0.0.0.0"]);
  expect(await served(first, "127.0.0.1")).toEqual([true, true, true]);
});

it.each([
  ["linux", "EADDRINUSE", "IPv4"],
  ["darwin", "EAFNOSUPPORT", "IPv4"],
  ["darwin", "EADDRINUSE", "EADDRINUSE"],
  ["win32", "EADDRINUSE", "EADDRINUSE"],
])("on %s, %s for the dual-stack socket results in %s", async (platform, code, result) => {
  const bind = (host: string): Promise<void> => (host === "::" ? Promise.reject({ code }) : Promise.resolve());
  const binding = bindFirst(hostsToBind({ host: "0.0.0.0" }), bind, platform).then(() => "IPv4");
  expect(await binding.catch((error: { code: string }) => error.code)).toBe(result);
});

it("logs show the IPv4 address of a client of a dual-stack socket", () => {
  expect(remoteAddressOf({ remoteAddress: "::ffff:10.0.0.1", remotePort: 1 })).toBe("10.0.0.1:1");
  expect(remoteAddressOf({ remoteAddress: "::1", remotePort: 1 })).toBe("[::1]:1");
});
