import { describe, expect, it } from "vitest";
import { importFaulty } from "../../test/support/faulty-code.ts";
import { verifying } from "../../test/support/verifying.ts";
import type { KeyString } from "../base/bytes/bytes.ts";
import { EtcdError } from "../base/errors.ts";
import { type LeaseId, NO_LEASE } from "../base/ids.ts";
import { clearedCheckpoints, idleCheckpoints, periodicCheckpoints } from "./checkpoint.ts";
import { LEASE_TTL_SECONDS_MAX } from "./lease-row.ts";
import { Lessor, minimumTtlSeconds } from "./lessor.ts";

const id = (n: number | bigint): LeaseId => BigInt(n) as LeaseId;
const key = (text: string): KeyString => text as KeyString;
const lessor = (): Lessor => new Lessor({ minTtlSeconds: 2 });

function primary(nowMs = 0): Lessor {
  const leases = lessor();
  leases.promote(nowMs, 0);
  return leases;
}

function reasonOf(call: () => unknown): string | undefined {
  try {
    call();
  } catch (error) {
    return EtcdError.is(error) ? `${error.reason}|${error.grpcCode}|${error.message}` : String(error);
  }
  return undefined;
}

verifying();

describe("grant", () => {
  it("raises a short, zero or negative TTL to the minimum and keeps any other", () => {
    const leases = lessor();
    expect([1, 0, -5, 2, 3, 600].map((ttl, n) => leases.grant(id(n + 1), ttl, 0))).toEqual([2, 2, 2, 2, 3, 600]);
    expect(leases.grant(id(-7), LEASE_TTL_SECONDS_MAX, 0)).toBe(9_000_000_000);
    expect(leases.grantedTtl(id(-7))).toBe(9_000_000_000);
    expect(leases.size).toBe(7);
  });

  it("rejects a TTL above the maximum, also before it looks at the id", () => {
    const leases = lessor();
    leases.grant(id(1), 10, 0);
    const tooLarge = "lease-ttl-too-large|11|etcdserver: too large lease TTL";
    expect(reasonOf(() => leases.grant(id(2), LEASE_TTL_SECONDS_MAX + 1, 0))).toBe(tooLarge);
    expect(reasonOf(() => leases.grant(id(1), Number.MAX_SAFE_INTEGER, 0))).toBe(tooLarge);
    expect(reasonOf(() => leases.grant(id(1), 10, 0))).toBe("lease-exists|9|etcdserver: lease already exists");
    expect(reasonOf(() => leases.grant(NO_LEASE, 10, 0))).toBe("lease-not-found|5|etcdserver: requested lease not found");
    expect(leases.size).toBe(1);
  });

  it("computes the minimum TTL from the election timeout", () => {
    expect(minimumTtlSeconds(10, 100)).toBe(2);
    expect(minimumTtlSeconds(10, 10)).toBe(1);
    expect(minimumTtlSeconds(5, 100)).toBe(1); // 3 x 5 / 2 is 7 ticks: 0.7 s
    expect(minimumTtlSeconds(50, 1000)).toBe(75);
  });

  it("BL5: ids and TTLs at the bounds of their types neither collide nor overflow", () => {
    const leases = primary(1e9);
    const ids = [-(2n ** 63n), 2n ** 63n - 1n, -1n, 1n, 7587862094236862466n].map(id);
    for (const one of ids) leases.grant(one, LEASE_TTL_SECONDS_MAX, 1e9);
    expect(leases.remainingTtl(id(-1n), 1e9)).toBe(9_000_000_000);
    expect(leases.expired(1e9 + 1e12, 10, 1)).toEqual([]);
    expect(leases.remainingTtl(id(-1n), 1e9 + 1e12)).toBe(8_000_000_000);
    expect(leases.expired(1e9 + 9e12 - 1, 10, 7000)).toEqual([]);
    expect(leases.expired(1e9 + 9e12, 10, 1).length).toBe(5);
    leases.demote();
    expect(leases.ids()).toEqual([-(2n ** 63n), -1n, 1n, 7587862094236862466n, 2n ** 63n - 1n]);
  });
});

describe("attachments", () => {
  it("a key belongs only to the lease that it was last attached to", () => {
    const leases = lessor();
    leases.grant(id(1), 10, 0);
    leases.grant(id(2), 10, 0);
    for (const name of ["b", "a", "\xff", "aa"]) leases.attach(key(name), id(1));
    expect(leases.keysOf(id(1))).toEqual(["a", "aa", "b", "\xff"]);
    leases.attach(key("aa"), id(2));
    leases.attach(key("aa"), id(2));
    expect(leases.keysOf(id(1))).toEqual(["a", "b", "\xff"]);
    expect(leases.keysOf(id(2))).toEqual(["aa"]);
    expect([1, 2, 3].map((one) => [...leases.attachedKeys(id(one))].sort())).toEqual([["a", "b", "\xff"], ["aa"], []]);
    expect(leases.leaseOf(key("aa"))).toBe(2n);
    leases.attach(key("aa"), NO_LEASE);
    leases.attach(key("aa"), NO_LEASE);
    expect(leases.keysOf(id(2))).toEqual([]);
    expect(leases.leaseOf(key("aa"))).toBe(NO_LEASE);
  });

  it("L4: a revoke takes the lease and its attachments, not the keys that moved away", () => {
    const leases = lessor();
    leases.grant(id(1), 10, 0);
    leases.grant(id(2), 10, 0);
    leases.attach(key("a"), id(1));
    leases.attach(key("b"), id(1));
    leases.attach(key("b"), id(2));
    leases.revoke(id(1));
    expect(leases.exists(id(1))).toBe(false);
    expect(leases.leaseOf(key("a"))).toBe(NO_LEASE);
    expect(leases.leaseOf(key("b"))).toBe(2n);
    const notFound = "lease-not-found|5|etcdserver: requested lease not found";
    expect(reasonOf(() => leases.keysOf(id(1)))).toBe(notFound);
    expect(reasonOf(() => leases.revoke(id(1)))).toBe(notFound);
    expect(reasonOf(() => leases.revoke(NO_LEASE))).toBe(notFound);
    expect(() => leases.attach(key("c"), id(1))).toThrow("a lease that does not exist");
  });
});

describe("expiry", () => {
  it("offers a lease at its deadline, not before, and again only after the retry time", () => {
    const leases = primary();
    leases.grant(id(1), 5, 0);
    leases.grant(id(2), 3, 0);
    expect(leases.expired(2999, 10, 7000)).toEqual([]);
    expect(leases.expired(3000, 10, 7000)).toEqual([2n]);
    expect(leases.expired(5000, 10, 7000)).toEqual([1n]);
    expect(leases.expired(9999, 10, 7000)).toEqual([]);
    expect(leases.expired(10000, 10, 7000)).toEqual([2n]);
    leases.revoke(id(2));
    expect(leases.expired(30000, 10, 7000)).toEqual([1n]);
    leases.revoke(id(1));
  });

  it("hands out at most `limit`, the earliest first", () => {
    const leases = primary();
    for (let n = 1; n <= 50; n += 1) leases.grant(id(n), 51 - n + 2, 0);
    expect(leases.expired(1e6, 3, 7000)).toEqual([50n, 49n, 48n]);
    expect(leases.expired(1e6, 0, 7000)).toEqual([]);
    expect(leases.expired(1e6, 100, 7000).length).toBe(47);
  });

  it("a keep-alive moves the deadline to a full TTL from now", () => {
    const leases = primary();
    leases.grant(id(1), 10, 0);
    expect(leases.renew(id(1), 9000)).toEqual({ outcome: "renewed", ttlSeconds: 10, checkpointed: false });
    expect(leases.remainingTtl(id(1), 9000)).toBe(10);
    expect(leases.remainingTtl(id(1), 9001)).toBe(9);
    expect(leases.expired(18_999, 10, 7000)).toEqual([]);
    expect(leases.remainingTtl(id(1), 18_500)).toBe(0);
    expect(leases.expired(19_000, 10, 7000)).toEqual([1n]);
  });

  it("BL2, L6: nothing renews a lease that is over, also when it was offered and not yet revoked", () => {
    const leases = primary();
    leases.grant(id(1), 10, 0);
    expect(leases.renew(id(1), 10_000)).toEqual({ outcome: "expired" });
    expect(leases.expired(10_000, 10, 7000)).toEqual([1n]);
    expect(leases.renew(id(1), 10_001)).toEqual({ outcome: "expired" });
    // A caller which took its time earlier does not bring it back to life either.
    expect(leases.renew(id(1), 9_000)).toEqual({ outcome: "expired" });
    expect(leases.remainingTtl(id(1), 9_000)).toBe(0);
    leases.revoke(id(1));
    expect(leases.renew(id(1), 10_002)).toEqual({ outcome: "unknown" });
  });

  it("BL4: a member that is not primary tracks no expiry, and reports that it is not primary", () => {
    const leases = lessor();
    leases.grant(id(1), 2, 0);
    expect(leases.expired(1e9, 10, 7000)).toEqual([]);
    expect(leases.renew(id(1), 0)).toEqual({ outcome: "not-primary" });
    expect(leases.renew(id(2), 0)).toEqual({ outcome: "not-primary" });
    expect(leases.remainingTtl(id(1), 0)).toBeUndefined();
    expect(leases.checkpointsDue(1e9, idleCheckpoints, 10)).toEqual([]);
    leases.promote(1e9, 1000);
    expect(leases.remainingTtl(id(1), 1e9)).toBe(2);
    leases.demote();
    expect(leases.remainingTtl(id(1), 1e9)).toBeUndefined();
    expect(leases.expired(2e9, 10, 7000)).toEqual([]);
  });

  it("lists soonest expiry first on the primary, ascending elsewhere", () => {
    const leases = primary();
    leases.grant(id(3), 30, 0);
    leases.grant(id(1), 40, 0);
    leases.grant(id(2), 20, 0);
    expect(leases.ids()).toEqual([2n, 3n, 1n]);
    leases.renew(id(2), 15_000);
    leases.renew(id(3), 15_000);
    expect(leases.ids()).toEqual([2n, 1n, 3n]);
    leases.demote();
    expect(leases.ids()).toEqual([1n, 2n, 3n]);
  });
});

describe("leader change", () => {
  it("L2: every lease restarts at its full TTL plus the extension, whatever an earlier term counted", () => {
    const leases = primary();
    leases.grant(id(1), 30, 0);
    leases.demote();
    leases.promote(25_000, 1000);
    expect(leases.remainingTtl(id(1), 25_000)).toBe(30); // not 31: never above the granted TTL
    expect(leases.remainingMs(id(1), 25_000)).toBe(31_000);
    expect(leases.expired(55_999, 10, 7000)).toEqual([]);
    expect(leases.expired(56_000, 10, 7000)).toEqual([1n]);
  });

  it("a keep-alive after the change gives up the extension", () => {
    const leases = lessor();
    leases.grant(id(1), 30, 0);
    leases.promote(0, 5000);
    leases.renew(id(1), 1000);
    expect(leases.expired(31_000, 10, 7000)).toEqual([1n]);
  });

  it("L7: no TTL above the granted one while leaders change", () => {
    const leases = lessor();
    for (let n = 1; n <= 2000; n += 1) leases.grant(id(n), 60, 0);
    leases.promote(0, 10_000);
    for (let n = 1; n <= 2000; n += 1) expect(leases.remainingTtl(id(n), 0)).toBe(60);
  });

  it.each([
    [999, false],
    [1000, true],
    [5000, true],
  ])("when %i leases are due together, at most 750 expire in any second: %s", (count, spread) => {
    const leases = lessor();
    for (let n = 1; n <= count; n += 1) leases.grant(id(n), n % 10 === 0 ? 61 : 60, 0);
    leases.promote(1000, 500);
    const ends: number[] = [];
    for (let now = 60_000; leases.size > 0; now += 1) {
      for (const one of leases.expired(now, 10_000, 7000)) {
        ends.push(now);
        expect(now).toBeGreaterThanOrEqual(1000 + 500 + (leases.grantedTtl(one) as number) * 1000);
        leases.revoke(one);
      }
    }
    const crowded = ends.some((end, n) => n >= 750 && end - (ends[n - 750] as number) < 1000);
    expect(crowded).toBe(!spread);
    // No later than necessary: the last one ends when the last full second is over.
    expect(ends.at(-1)).toBeLessThanOrEqual(1500 + 61_000 + (spread ? Math.floor((count - 1) / 750) * 1000 : 0));
  });
});

describe("stalls of the leader", () => {
  /** When a lease of 10 s expires, if the leader is stalled for the start of each step. */
  function expiryMs(steps: (nowMs: number) => { stepMs: number; stalledMs: number }): number {
    const leases = lessor();
    leases.promote(0, 1000);
    leases.grant(id(1), 10, 0);
    let nowMs = 0;
    while (leases.expired(nowMs, 1, 7000).length === 0) {
      const { stepMs, stalledMs } = steps(nowMs);
      leases.stalled(stalledMs);
      nowMs += stepMs;
    }
    leases.stalled(60_000);
    expect(leases.renew(id(1), nowMs).outcome).toBe("expired");
    return nowMs;
  }

  it.each([
    [2000, 12_000],
    [9000, 15_000],
    [60_000, 65_000],
  ])("one stall of %i ms extends a lease to %i ms", (ms, expected) => {
    expect(expiryMs((nowMs) => (nowMs === 0 ? { stepMs: ms, stalledMs: ms } : { stepMs: 100, stalledMs: 0 }))).toBe(expected);
  });

  it.each([500, 2000])("L3: constant stalls of %i ms extend a lease by ten of them", (stepMs) => {
    expect(expiryMs(() => ({ stepMs, stalledMs: stepMs - 100 }))).toBe(10_000 + 10 * stepMs);
  });
});

describe("checkpoints", () => {
  const MINUTE = 60_000;
  /** Applies the due checkpoints on all members, of which the first leads. */
  function replicate(members: readonly Lessor[], nowMs: number, policy = idleCheckpoints): number[] {
    const items = members[0]?.checkpointsDue(nowMs, policy, 10) ?? [];
    for (const member of members) for (const item of items) member.checkpoint(item, nowMs);
    return items.map((item) => item.remainingTtlSeconds);
  }

  it("the feature gate stores the remaining TTL every five minutes, while more than that is left", () => {
    const leases = primary();
    leases.grant(id(1), 1000, 0);
    leases.grant(id(2), 300, 0);
    const stored = [299_999, 300_500, 300_501, 600_500, 900_500].map((nowMs) => replicate([leases], nowMs, periodicCheckpoints));
    expect(stored).toEqual([[], [700], [], [400], []]);
  });

  it("a keep-alive postpones a checkpoint, a revocation cancels it, and the limit starves no lease", () => {
    const leases = primary();
    for (let n = 1; n <= 5; n += 1) leases.grant(id(n), 1000, 0);
    leases.renew(id(1), MINUTE);
    leases.revoke(id(2));
    const due = (): bigint[] => leases.checkpointsDue(5 * MINUTE, periodicCheckpoints, 2).map((item) => item.id);
    expect([...due(), ...due()]).toEqual([3n, 4n, 5n, 3n]);
  });

  it("autopilot stores nothing until a lease has been idle for half of its TTL", () => {
    const leases = primary();
    leases.grant(id(1), 30, 0);
    expect([14_999, 15_000, 15_500, 16_000].map((nowMs) => replicate([leases], nowMs))).toEqual([[], [15], [], [14]]);
    expect([16_000, 17_000].map((nowMs) => replicate([leases], nowMs, clearedCheckpoints))).toEqual([[0], []]);
  });

  it("BL3: over three leader changes the remaining time goes down", () => {
    const members = [lessor(), lessor()];
    for (const member of members) member.grant(id(1), 10, 0);
    const remaining = [0, 300, 600, 5000].map((nowMs) => {
      const [leader, former] = members.reverse() as [Lessor, Lessor];
      former.demote();
      leader.promote(nowMs, 1000, { resumes: true });
      replicate(members, nowMs);
      return leader.remainingMs(id(1), nowMs);
    });
    expect(remaining).toEqual([11_000, 10_700, 10_400, 6000]);
  });

  it("a new leader waits an election timeout for the keep-alive of an overdue lease, but only once", () => {
    const leases = lessor();
    leases.grant(id(1), 10, 0);
    leases.checkpoint({ id: id(1), remainingTtlSeconds: 5 }, 0);
    const remaining = [20_000, 20_400, 21_000].map((nowMs) => {
      leases.promote(nowMs, 1000, { resumes: true });
      return leases.remainingMs(id(1), nowMs);
    });
    expect(remaining).toEqual([1000, 600, 0]);
  });

  it("L2: a keep-alive must clear a checkpoint, which then no longer counts", () => {
    const leases = primary();
    leases.grant(id(1), 100, 0);
    replicate([leases], MINUTE);
    expect(leases.renew(id(1), MINUTE)).toEqual({ outcome: "renewed", ttlSeconds: 100, checkpointed: true });
    leases.checkpoint({ id: id(1), remainingTtlSeconds: 0 }, MINUTE);
    expect(leases.renew(id(1), MINUTE)).toEqual({ outcome: "renewed", ttlSeconds: 100, checkpointed: false });
    replicate([leases], 2 * MINUTE);
    leases.promote(2 * MINUTE, 0, { resumes: true });
    expect(leases.remainingTtl(id(1), 2 * MINUTE)).toBe(40);
  });

  it("an unknown id is ignored, a value outside the TTL is cut", () => {
    const leases = lessor();
    leases.checkpoint({ id: id(9), remainingTtlSeconds: 5 }, 0);
    leases.grant(id(1), 10, 0);
    leases.checkpoint({ id: id(1), remainingTtlSeconds: 50 }, 0);
    expect(leases.row(id(1))?.remainingTtlSeconds).toBe(10);
    leases.checkpoint({ id: id(1), remainingTtlSeconds: -50 }, 0);
    expect(leases.row(id(1))?.remainingTtlSeconds).toBe(0);
  });
});

describe("restore", () => {
  it("L8, BL7: takes over exactly what was stored, also into a lessor that was in use", () => {
    const from = primary();
    from.grant(id(1), 10, 0);
    from.grant(id(-2), 1000, 0);
    from.checkpoint({ id: id(-2), remainingTtlSeconds: 400 }, 0);
    from.attach(key("a"), id(1));
    from.attach(key("b"), id(-2));
    const to = primary();
    to.grant(id(1), 99, 0);
    to.grant(id(7), 99, 0);
    to.attach(key("z"), id(7));
    to.restore(from.rows(), [
      [key("a"), id(1)],
      [key("b"), id(-2)],
    ]);
    expect(to.primary).toBe(false);
    expect(to.ids()).toEqual([-2n, 1n]);
    expect(to.grantedTtl(id(1))).toBe(10);
    expect(to.leaseOf(key("z"))).toBe(NO_LEASE);
    expect(to.keysOf(id(-2))).toEqual(["b"]);
    to.promote(0, 0);
    expect(to.remainingTtl(id(-2), 0)).toBe(400);
    expect(to.remainingTtl(id(1), 0)).toBe(10);
  });

  it.each([false, true])("attaches the keys of a missing lease when it is granted, unless etcd's rules apply: %s", (etcdRules) => {
    const leases = lessor();
    leases.restore(
      [],
      ["a", "b", "deleted"].map((name) => [key(name), id(1)]),
    );
    leases.attach(key("deleted"), NO_LEASE);
    expect([leases.exists(id(1)), leases.size, leases.keyCountOf(id(1)), leases.leaseOf(key("a"))]).toEqual([false, 0, 0, 1n]);
    leases.grant(id(1), 10, 0, etcdRules);
    leases.attach(key("b"), id(1));
    expect(leases.keysOf(id(1))).toEqual(etcdRules ? ["b"] : ["a", "b"]);
  });

  it("I19: rejects attachments to leases that are not there, and a lease stored twice", () => {
    expect(() => lessor().attach(key("a"), id(1))).toThrow("a lease that does not exist");
    const row = { id: id(1), ttlSeconds: 5, remainingTtlSeconds: 0 };
    expect(() => lessor().restore([row, row], [])).toThrow("zero or a duplicate");
  });
});

describe("planted faults are visible", () => {
  async function faulty(name: string): Promise<Lessor> {
    const module = await importFaulty<typeof import("./lessor.ts")>([name], "src/lease/lessor.ts");
    return new module.Lessor({ minTtlSeconds: 2 });
  }

  it("expire-leases-on-follower", async () => {
    const leases = await faulty("expire-leases-on-follower");
    leases.grant(id(1), 2, 0);
    expect(leases.expired(2000, 10, 7000)).toEqual([1n]);
  });

  it("keep-old-leaders-expiry (BL1)", async () => {
    const leases = await faulty("keep-old-leaders-expiry");
    leases.promote(0, 0);
    leases.grant(id(1), 10, 0);
    leases.demote();
    leases.promote(9000, 1000);
    expect(leases.expired(10_000, 10, 7000)).toEqual([1n]);
  });

  it("renew-without-recheck", async () => {
    const leases = await faulty("renew-without-recheck");
    leases.promote(0, 0);
    leases.grant(id(1), 2, 0);
    expect(leases.expired(2000, 10, 7000)).toEqual([1n]);
    expect(leases.renew(id(1), 2001).outcome).toBe("renewed");
  });
});
