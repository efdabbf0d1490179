import { deflateRawSync } from "node:zlib";
import { describe, expect, it } from "vitest";
import { event, kubernetesObjects, nodeLease, pod } from "./objects/index.ts";
import { readOptions } from "./options.ts";
import { scattered } from "./requests.ts";
import { largestSize } from "./search.ts";
import { atLeast, atMost, Table } from "./table.ts";

const numbers = (count: number): number[] => Array.from({ length: count }, (_, n) => n);

describe("the large-store benchmark", () => {
  it("gives each object its own key, and each version its own value", () => {
    const keys = numbers(1000).flatMap((n) => [pod(n, 0), nodeLease(n, 0), event(n)].map(({ key }) => key.toString()));
    expect(new Set(keys).size).toBe(3000);
    for (const make of [pod, nodeLease]) {
      const versions = numbers(3).map((version) => make(7, version));
      expect(new Set(versions.map(({ key }) => key.toString())).size).toBe(1);
      expect(new Set(versions.map(({ value }) => value.toString("hex"))).size).toBe(3);
    }
  });

  it("writes leases, pods and events at 100 : 30 : 20", () => {
    const resources = [...kubernetesObjects(150)].map(({ key }) => key.toString().split("/")[2]);
    expect(["leases", "pods", "events"].map((name) => resources.filter((one) => one === name).length)).toEqual([100, 30, 20]);
  });

  it("makes pods of about 10 KB whose neighbours are not near-copies", () => {
    const values = Buffer.concat([...kubernetesObjects(100, "pods")].map(({ value }) => value));
    expect(Math.round(values.length / 100 / 1000)).toBe(10);
    expect(values.length / deflateRawSync(values).length).toBeLessThan(7);
  });

  it("scatters keys without repeating one", () => {
    for (const count of [1, 1000, 4097]) expect(new Set(numbers(count).map((n) => scattered(n, count))).size).toBe(count);
  });

  it.each([700, 10_000, 87_000])("finds a capacity of %i nodes to 10 percent, despite one stall", async (capacity) => {
    let steps = 0;
    const found = await largestSize(10_000, async (nodes) => steps++ > 0 && nodes <= capacity);
    expect(found).toBeLessThanOrEqual(capacity);
    expect(found).toBeGreaterThan(0.9 * capacity);
  });

  it("reports 0 nodes for a server that holds no load", async () => {
    expect(await largestSize(10_000, async () => false)).toBe(0);
  });

  it("judges a goal only if its figures were measured", () => {
    const table = new Table(["holdfast", "etcd"]);
    for (const [label, goal] of Object.entries({ a: atLeast(3, "etcd"), b: atMost(20), c: atLeast(0.9, "baseline") })) {
      table.record("holdfast", { label, goal }, 20);
      table.record("etcd", { label, goal }, 10);
    }
    expect(table.rows().map((cells) => cells.join(" "))).toEqual([
      "a 20 10 2 at least 3 x etcd: MISSED",
      "b 20 10 2 at most 20: met",
      "c 20 10 - at least 0.9 x baseline",
    ]);
  });

  it("fills one store for rows that share it, and rejects invalid options", () => {
    const server = ["--server", process.execPath];
    expect(readOptions([...server, "--only", "fill,restart-keys"]).scenarios).toHaveLength(1);
    expect(() => readOptions([...server, "--only", "fil"])).toThrow('there is no row "fil"');
    expect(() => readOptions([...server, "--keys", "ten"])).toThrow("--keys must be a positive number");
  });
});
