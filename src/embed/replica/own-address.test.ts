import { expect, it } from "vitest";
import type { Machine } from "../discovery/machine.ts";
import { memberConfig, readJoinSettings } from "./join-settings.ts";
import { findOwnAddress, type Peers } from "./own-address.ts";
import type { JoinConfig } from "./replica.contract.ts";

const NAMES: Readonly<Record<string, readonly string[]>> = {
  a: ["10.0.0.1"],
  b: ["fd00::2", "10.0.0.2"],
  c: ["10.0.0.3"],
  debian: ["127.0.1.1"],
  "pod-1.app": ["10.0.0.99"],
  "pod-0.app": ["10.0.0.2"],
  all: ["10.0.0.1", "10.0.0.2", "10.0.0.3"],
  others: ["10.0.0.1", "10.0.0.3"],
};

const machine: Machine = {
  hostname: "pod-1",
  resolve: async (host) => NAMES[host] ?? [],
  isLocal: (address) => address === "10.0.0.2" || address.startsWith("127."),
  routeTo: async () => "10.0.0.2",
};

async function ownOf(config: JoinConfig, hasData = false): Promise<string> {
  const own = await findOwnAddress(readJoinSettings(config, {}).peers as Peers, machine, hasData);
  return typeof own === "string" ? own : `${own.url.text} on ${own.listenHost}`;
}

it.each<[string, JoinConfig, string]>([
  ["the name that resolves to it", { peers: "a, B:7000, down" }, "http://b:7000 on 10.0.0.2"],
  ["its host name, while DNS is stale", { peers: ["pod-10.app", "pod-1.app"] }, "http://pod-1.app:2380 on 0.0.0.0"],
  ["its host name, while a stale name has its address", { peers: "b,pod-1.app" }, "http://pod-1.app:2380 on 0.0.0.0"],
  ["its IP address, while a sibling's name still has it", { peers: "pod-0.app" }, "http://10.0.0.2:2380 on 10.0.0.2"],
  ["a name that only it maps to loopback", { peers: "a,debian" }, "http://debian:2380 on 0.0.0.0"],
  ["its IP address, if it is not listed", { peers: "a:7000,c:7000" }, "http://10.0.0.2:7000 on 10.0.0.2"],
  ["the given address", { peers: "a:7000", address: "nat" }, "http://nat:7000 on 0.0.0.0"],
  ["its address behind the DNS name", { dns: "all", ephemeral: false }, "http://10.0.0.2:2380 on 10.0.0.2"],
])("a replica advertises %s", async (_what, config, expected) => {
  expect(await ownOf(config)).toBe(expected);
});

it("a new replica waits while a name that could be its own does not resolve", async () => {
  expect(await ownOf({ peers: "a,late" })).toContain("do not resolve: late");
  expect(await ownOf({ peers: "a,late" }, true)).toBe("http://10.0.0.2:2380 on 10.0.0.2");
  expect(await ownOf({ dns: "others", ephemeral: false })).toContain("publishNotReadyAddresses");
});

it.each<[object, string]>([
  [{ peers: "all" }, "as dns, not as peers"],
  [{ peers: "127.0.0.1:7001,127.0.0.1:7002" }, "set address"],
  [{ peers: [] }, "peers is empty"],
  [{ peers: "" }, 'peers has ""'],
  [{ peers: "a=http://a:2380" }, "not a host"],
  [{ peers: "0.0.0.0" }, "not a host"],
  [{ peers: "a,a:2380" }, "twice"],
  [{ peers: "a", dns: "all" }, "not both"],
  [{ dns: "all", bootstrapExpect: 0 }, "at least 1"],
  [{ dns: "all", address: "b" }, "one of the IP addresses"],
  [{ address: "b" }, "no effect"],
  [{ peers: "a", forceNewCluster: true }, "a cluster of its own"],
  [{ peers: "https://a" }, "the client port would not"],
  [{ pears: "a" }, "pears"],
  [{ leaveOnClose: "true" }, "leaveOnClose must be"],
  [{ ephemeral: "false" }, "ephemeral must be a boolean"],
  [{ dns: "all" }, "dns needs ephemeral"],
  [{ shrinkOnClose: false }, "shrinkOnClose no longer exists. Set ephemeral"],
])("%j is rejected", async (config, message) => {
  await expect(ownOf(config)).rejects.toThrow(message);
});

it("a store without peers has no client or peer URL, and has autopilot", () => {
  const config = memberConfig(readJoinSettings({ peers: undefined, autopilot: undefined }, {}).config, undefined);
  expect(config).toMatchObject({ autopilot: true, listenPeerUrls: [], listenClientUrls: [] });
});
