/** The decision to create a cluster, among members whose configurations or DNS responses differ. */
import { expect, it } from "vitest";
import { seeds } from "../../../test/support/amounts.ts";
import { ManualClock } from "../../../test/support/manual-clock.ts";
import type { MemberId } from "../../base/ids.ts";
import { silentLogger } from "../../base/logger.ts";
import { seededRandom } from "../../base/random.ts";
import type { FetchedCluster, PeerHandlers } from "../../peer/index.ts";
import { findOrCreateCluster } from "./find-cluster.ts";
import type { DnsName, FounderSource } from "./founders.ts";
import { VanishedMembers } from "./vanished-members.ts";

const urlOf = (host: string): string => `http://${host}:2380`;
const list = (hosts: string): string[] => [...hosts].map(urlOf);
const dns = (expected: number, hosts: () => string): DnsName => ({ name: "app", expect: expected, peerUrls: async () => list(hosts()) });

/** Members without data. No member can be added to a cluster, so the others keep searching. */
class Network {
  readonly clock = new ManualClock();
  readonly founded: string[] = [];
  readonly reasons = new Map<string, string>();
  isCut: (from: string, to: string) => boolean = () => false;
  readonly #waiting = new Map<string, PeerHandlers>();

  /** Starts a process at `host` that takes itself for `advertised`. */
  start(host: string, founders: FounderSource, { advertised = host, knownCluster = "" } = {}): void {
    const reach = (url: string): string => (this.isCut(host, new URL(url).hostname) ? "" : new URL(url).hostname);
    const clusterAt = (url: string): FetchedCluster | undefined => {
      if (!this.founded.includes(reach(url))) return undefined;
      return {
        clusterId: 1n,
        appliedIndex: 1,
        members: [{ id: 1n, name: "", peerUrls: [url], clientUrls: [] }],
      } as unknown as FetchedCluster;
    };
    const search = findOrCreateCluster(
      {
        ...{ founders, clock: this.clock, logger: silentLogger, random: seededRandom(host.charCodeAt(0)) },
        config: { name: host, initialAdvertisePeerUrls: [urlOf(advertised)], initialClusterToken: "token" },
        knownCluster: knownCluster || undefined,
        onWaiting: (reason) => this.reasons.set(host, reason),
        transport: {
          start: async (handlers) => void this.#waiting.set(host, handlers),
          close: async () => void this.#waiting.delete(host),
        },
        others: {
          find: async (urls) => urls.map(clusterAt).find((cluster) => cluster !== undefined),
          version: async (url) => JSON.parse(this.#waiting.get(reach(url))?.versionJson() ?? "null") ?? undefined,
          call: () => Promise.reject(new Error("unavailable")),
        },
      },
      new AbortController().signal,
    );
    void search.then(() => this.founded.push(host));
  }

  async run(seconds: number): Promise<void> {
    for (let step = 0; step < 4 * seconds; step += 1) {
      this.clock.advance(250);
      await new Promise(setImmediate);
    }
  }
}

it("the first founder creates the cluster once all founders have confirmed", async () => {
  const network = new Network();
  for (const host of "ab") network.start(host, list("abc"));
  await network.run(10);
  expect(network.founded).toEqual([]);
  network.start("c", list("abcde"));
  await network.run(10);
  expect(network.founded).toEqual(["a"]);
});

it.each([
  { mistake: "lists in different orders", lists: ["abc", "bac", "abc"] },
  { mistake: "lists that only overlap", lists: ["ac", "bc", "bc"], founded: ["b"] },
])("$mistake do not create two clusters", async ({ lists, founded = [] }) => {
  const network = new Network();
  for (const [at, host] of [..."abc"].entries()) network.start(host, list(lists[at] ?? ""));
  await network.run(10);
  expect(network.founded).toEqual(founded);
});

it("processes that all advertise the first founder's URL create no cluster", async () => {
  const network = new Network();
  for (const host of "bc") network.start(host, list("abc"), { advertised: "a" });
  await network.run(10);
  expect(network.founded).toEqual([]);
});

it("a process does not create a cluster while another one responds at its URL", async () => {
  const network = new Network();
  for (const host of "ax") network.start(host, list("a"), { advertised: "a" });
  await network.run(10);
  expect(network.founded).toEqual(["a"]);
  expect(network.reasons.get("x")).toContain("another process responds");
});

it.each(["a", "b"])("no cluster is created if %s was a member before", async (former) => {
  const network = new Network();
  for (const host of "ab") network.start(host, list("ab"), { knownCluster: host === former ? "it was a member" : "" });
  await network.run(10);
  expect(network.founded).toEqual([]);
  expect(network.reasons.get(former)).toContain("it was a member");
});

it("with DNS, the lowest address creates the cluster once the expected number is there", async () => {
  const network = new Network();
  let hosts = "cb";
  for (const host of "abc")
    network.start(
      host,
      dns(3, () => hosts),
    );
  await network.run(10);
  expect(network.founded).toEqual([]);
  expect(network.reasons.get("b")).toContain("2 of the 3");
  hosts = "cab";
  await network.run(10);
  expect(network.founded).toEqual(["a"]);
});

it("an address that has left DNS and is silent stops delaying the new cluster", async () => {
  const network = new Network();
  let hosts = "abcd";
  for (const host of "bcd")
    network.start(
      host,
      dns(3, () => hosts),
    );
  await network.run(5);
  hosts = "bcd";
  await network.run(20);
  expect(network.founded).toEqual(["b"]);
});

it("a member that agreed to one founder does not agree to a second one when DNS changes", async () => {
  const network = new Network();
  network.start(
    "b",
    dns(2, () => "bc"),
  );
  network.start(
    "c",
    dns(2, () => (network.founded.length === 0 ? "bc" : "ac")),
  );
  network.start(
    "a",
    dns(2, () => "ac"),
  );
  await network.run(30);
  expect(network.founded).toEqual(["b"]);
});

it.each(seeds(100))("partial DNS responses and brief partitions create exactly one cluster (seed %i)", async (seed) => {
  const random = seededRandom(seed);
  const chance = (percent: number): boolean => random.bits64() % 100n < BigInt(percent);
  const network = new Network();
  const views = new Map<string, string>();
  for (const host of "abcde")
    network.start(
      host,
      dns(3, () => views.get(host) ?? ""),
    );
  for (let change = 0; change < 8; change += 1) {
    // Most members share a response, so that a cluster is often created during the faults.
    const some = (): string => [..."abcde"].filter(() => chance(60)).join("");
    const common = some();
    for (const host of "abcde") views.set(host, chance(80) ? common : some());
    const cut = some();
    network.isCut = (from, to) => cut.includes(from) !== cut.includes(to);
    await network.run(3);
    network.isCut = () => false;
    await network.run(3);
  }
  for (const host of "abcde") views.set(host, "abcde");
  await network.run(5);
  expect(network.founded).toHaveLength(1);
});

it("a new replica replaces one vanished member, and no member that responds or is in DNS", async () => {
  const clock = new ManualClock();
  const vanished = new VanishedMembers({ clock, others: { version: async (url) => (url === urlOf("b") ? {} : undefined) } });
  const members = list("abcd").map((url, at) => ({
    id: BigInt(at + 1) as MemberId,
    name: "",
    peerUrls: [url],
    clientUrls: [],
    isLearner: false,
  }));
  const among = (some: typeof members): Promise<MemberId | undefined> => vanished.among(some, list("a"), new AbortController().signal);
  expect(await among(members)).toBeUndefined();
  clock.advance(10_000);
  expect(await among(members)).toBe(3n);
  expect(await among(members.filter(({ id }) => id !== 3n))).toBeUndefined();
});
