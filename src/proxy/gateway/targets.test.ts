import { describe, expect, it } from "vitest";
import { seededRandom } from "../../base/random.ts";
import { type Target, Targets } from "./targets.ts";

function target(host: string, priority = 0, weight = 0): Target {
  return { host, port: 2379, priority, weight };
}

/** How often each was chosen. */
function shares(targets: Targets, picks: number): Record<string, number> {
  const counts: Record<string, number> = {};
  for (let i = 0; i < picks; i += 1) {
    const host = targets.pick()?.host ?? "none";
    counts[host] = (counts[host] ?? 0) + 1;
  }
  return counts;
}

describe("targets", () => {
  it("unweighted targets are used round-robin, and a failed one is skipped until it is restored", () => {
    const [a, b, c] = [target("a"), target("b"), target("c")];
    const targets = new Targets([a, b, c], seededRandom(1));
    expect(shares(targets, 9)).toEqual({ a: 3, b: 3, c: 3 });
    targets.fail(b);
    expect(shares(targets, 10)).toEqual({ a: 5, c: 5 });
    expect(targets.failed).toEqual([b]);
    targets.restore(b);
    expect(shares(targets, 9)).toEqual({ a: 3, b: 3, c: 3 });
  });

  it("lower-priority targets serve only while no higher-priority target is reachable", () => {
    const first = target("first", 1);
    const targets = new Targets([target("second", 2), first], seededRandom(1));
    expect(shares(targets, 5)).toEqual({ first: 5 });
    targets.fail(first);
    expect(shares(targets, 5)).toEqual({ second: 5 });
    for (const one of [first, target("x")]) targets.fail(one);
    expect(new Targets([], seededRandom(1)).pick()).toBeUndefined();
  });

  it("connections are distributed by weight, and unweighted targets get almost none", () => {
    const {
      heavy = 0,
      light = 0,
      none = 0,
    } = shares(new Targets([target("light", 0, 10), target("heavy", 0, 30), target("none")], seededRandom(7)), 10_000);
    expect(heavy / light).toBeGreaterThan(2.7);
    expect(heavy / light).toBeLessThan(3.3);
    expect(none).toBeGreaterThan(50);
    expect(none).toBeLessThan(150);
  });
});
