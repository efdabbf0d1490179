import { expect, it } from "vitest";
import { latin1Bytes } from "../../../base/bytes/bytes.ts";
import { countKey, ServerMetrics } from "../../../observability/metrics/index.ts";
import { TrafficWindow } from "./traffic-window.ts";

function measured(): {
  write: (key: string, times?: number) => void;
  window: TrafficWindow;
  writes: (nowMs: number) => [string, number][];
} {
  const { traffic } = new ServerMetrics({ extensive: false });
  const window = new TrafficWindow(traffic, 0);
  return {
    window,
    write(key, times = 1) {
      for (let count = 0; count < times; count++) countKey(traffic.writes, latin1Bytes(key));
    },
    writes: (nowMs) => window.rates(nowMs).prefixes.map(({ prefix, writesPerSecond }) => [atob(prefix), writesPerSecond]),
  };
}

it("lists busy subfolders by themselves, and the other keys under their first folder", () => {
  const { write, writes } = measured();
  write("/registry/leases/kube-system/a", 100);
  write("/registry/pods/default/a", 5);
  for (let user = 0; user < 50; user++) write(`users/${user}/name`);
  write("flat", 20);
  expect(writes(10_000)).toEqual([
    ["/registry/leases/", 10],
    ["users/", 5],
    ["flat", 2],
    ["/registry/", 0.5],
  ]);
});

it("estimates a periodic load among many distinct keys", () => {
  const { write, writes } = measured();
  for (let round = 0; round < 50_000; round++) {
    write("hot/a", 2);
    write("warm/a");
    write(`unique-${round}`);
  }
  const [hot, warm] = writes(1000);
  expect([hot?.[0], warm?.[0]]).toEqual(["hot/", "warm/"]);
  expect((hot?.[1] ?? 0) / 100_000).toBeCloseTo(1, 0.5);
  expect((warm?.[1] ?? 0) / 50_000).toBeCloseTo(1, 0.5);
});

it("forgets requests after two periods", () => {
  const { write, writes, window } = measured();
  write("old/a", 60);
  window.tick(60_000);
  expect(writes(60_000)).toEqual([["old/", 1]]);
  window.tick(120_000);
  expect(writes(120_000)).toEqual([]);
});
