import { getServers, setServers } from "node:dns/promises";
import { expect, it, onTestFinished } from "vitest";
import { startDnsServer } from "../../../test/support/dns-server.ts";
import { resolveSrv, searchedNames } from "./srv-records.ts";

const KUBERNETES = "nameserver 10.96.0.10\nsearch db.svc.cluster.local svc.cluster.local. cluster.local\noptions timeout:2 ndots:5\n";

it("looks up a short name in the cluster's domains first", () => {
  expect(searchedNames("_etcd-server._tcp.etcd", KUBERNETES)).toEqual([
    "_etcd-server._tcp.etcd.db.svc.cluster.local",
    "_etcd-server._tcp.etcd.svc.cluster.local",
    "_etcd-server._tcp.etcd.cluster.local",
    "_etcd-server._tcp.etcd",
  ]);
});

it.each([
  ["with enough dots first as it is", "a.b", "search x", ["a.b", "a.b.x"]],
  ["with a dot at its end only as it is", "a.b.", KUBERNETES, ["a.b."]],
  ["by the last of several lines", "a", "search x y\n# search z\ndomain w", ["a.w", "a"]],
  ["not beyond the longest name", "a.b", `search ${"c".repeat(250)} x`, ["a.b", "a.b.x"]],
])("looks for a name %s", (_, name, settings, expected) => {
  expect(searchedNames(name, settings)).toEqual(expected);
});

it("finds records in a domain that is searched", async () => {
  const server = await startDnsServer({ "_etcd-server._tcp.etcd.svc.cluster.local": [{ target: "localhost", port: 2380 }] });
  const before = getServers();
  setServers([server.address]);
  onTestFinished(() => {
    setServers(before);
    server.close();
  });
  expect(await resolveSrv("_etcd-server._tcp.etcd", KUBERNETES)).toMatchObject([{ name: "localhost", port: 2380 }]);
  await expect(resolveSrv("_etcd-server._tcp.other", KUBERNETES)).rejects.toMatchObject({ code: "ENOTFOUND" });
});
