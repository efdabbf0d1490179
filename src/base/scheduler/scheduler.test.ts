import { expect, test } from "vitest";
import { importFaulty } from "../../../test/support/faulty-code.ts";
import { settle } from "../../../test/support/manual-clock.ts";
import { ManualLoop } from "../../../test/support/manual-loop.ts";
import { ROTATION } from "./fair-queue.ts";
import { BUDGET_MS } from "./scheduler.ts";

const times = <T>(length: number, make: (n: number) => T): T[] => Array.from({ length }, (_, n) => make(n));
const total = (works: readonly { ms: number }[]): number => works.reduce((sum, { ms }) => sum + ms, 0);
const count = (lists: readonly { state: string }[], wanted: string): number => lists.filter(({ state }) => state === wanted).length;

/** Runs both for a second, and returns the share of the first. */
async function shareOf(loop: ManualLoop, one: { ms: number }[], other: { ms: number }[]): Promise<number> {
  const [oneMs, allMs] = [total(one), total([...one, ...other])];
  await loop.run(1000);
  return (total(one) - oneMs) / (total([...one, ...other]) - allMs);
}

/** Starts lists of 24 ms at four times the capacity. */
function flood(loop: ManualLoop, flow: ReturnType<ManualLoop["flow"]>): { state: string }[] {
  const lists: { state: string }[] = [];
  for (let ms = 0; ms < 6000; ms += 6) loop.clock.timer(ms, () => lists.push(loop.list(flow, { timeoutMs: 500 })));
  return lists;
}

/** Each case, with the mutant that it detects. */
const CASES: [title: string, mutant: string, run: (loop: ManualLoop) => Promise<void>][] = [
  [
    "one client uses the whole budget of each iteration, and no more",
    "no-budget",
    async (loop) => {
      times(100, () => loop.spin(loop.flow("a"), 2));
      for (let n = 0; n < 20; n++) expect(await loop.iterate()).toBe(BUDGET_MS);
    },
  ],
  ...["fixed-budget", "stall-raises-budget"].map((mutant): (typeof CASES)[number] => [
    "the budget grows with other work that lasts, up to a limit",
    mutant,
    async (loop) => {
      times(100, () => loop.spin(loop.flow("a"), 2));
      await loop.run(100);
      const budgets: number[] = [];
      for (const otherMs of [39, 39, 39, 500, 500, 0]) {
        loop.clock.advance(otherMs);
        budgets.push(await loop.iterate());
      }
      expect(budgets).toEqual([BUDGET_MS, 20, 20, 20, 30, BUDGET_MS]);
    },
  ]),
  [
    "work runs immediately only until the iteration is long",
    "direct-work-unlimited",
    async (loop) => {
      expect(loop.scheduler.hasTime()).toBe(true);
      loop.clock.advance(BUDGET_MS);
      expect(loop.scheduler.hasTime()).toBe(false);
      await loop.iterate();
      expect(loop.scheduler.hasTime()).toBe(true);
    },
  ],
  [
    "more connections and longer slices get a client no more time",
    "clients-not-charged",
    async (loop) => {
      const noisy = times(50, () => loop.spin(loop.flow("noisy"), 4));
      expect(await shareOf(loop, [loop.spin(loop.flow("quiet"), 1)], noisy)).toBeCloseTo(0.5, 1);
    },
  ],
  [
    "the connections of one address share its time",
    "flows-not-charged",
    async (loop) => {
      const flow = loop.flow("proxy");
      expect(
        await shareOf(
          loop,
          [loop.spin(loop.flow("proxy"), 1)],
          times(50, () => loop.spin(flow, 4)),
        ),
      ).toBeCloseTo(0.5, 1);
    },
  ],
  [
    "a quiet connection passes a thousand busy ones",
    "flows-not-charged",
    async (loop) => {
      times(1000, () => loop.spin(loop.flow("proxy"), 0.5));
      await loop.run(1200);
      const quiet = loop.spin(loop.flow("proxy"), 0.01);
      await loop.iterate();
      expect(quiet.ms).toBeGreaterThan(0);
    },
  ],
  [
    "a single scan gets one slice of a short iteration, and the budget of a long one",
    "one-slice-only",
    async (loop) => {
      loop.spin(loop.flow("a"), 2);
      await loop.run(20);
      expect(await loop.iterate()).toBe(2);
      loop.clock.advance(20);
      await loop.iterate();
      expect(await loop.iterate()).toBe(BUDGET_MS);
    },
  ],
  [
    "in a long iteration, only reads that cost as much as their request skip the queue",
    "cached-reads-pass",
    async (loop) => {
      const mayRead = (): boolean[] => [1, 50].map((cost) => loop.scheduler.mayReadNow(() => cost));
      expect(mayRead()).toEqual([true, true]);
      loop.clock.advance(BUDGET_MS);
      expect(mayRead()).toEqual([true, false]);
    },
  ],
  [
    "the users of one address are separate clients",
    "users-share-a-client",
    async (loop) => {
      const noisy = times(50, () => loop.spin(loop.flow("proxy", "noisy"), 2));
      expect(await shareOf(loop, [loop.spin(loop.flow("proxy", "quiet"), 2)], noisy)).toBeCloseTo(0.5, 1);
    },
  ],
  [
    "a client that was alone for long soon gets its share again",
    "usage-never-decays",
    async (loop) => {
      const first = loop.spin(loop.flow("first"), 4);
      await loop.run(10_000);
      const second = loop.spin(loop.flow("second"), 4);
      await loop.run(3000);
      expect(await shareOf(loop, [first], [second])).toBeCloseTo(0.5, 1);
    },
  ],
  [
    "an endless stream of new clients does not starve an old one",
    "no-rotation",
    async (loop) => {
      const old = loop.spin(loop.flow("old"), 4);
      const arrive = (n: number): void =>
        loop.scheduler.later(loop.flow(`new ${n}`), () => {
          loop.clock.nowMs += 4;
          arrive(n + 1);
        });
      arrive(0);
      await loop.run(1000);
      expect(old.ms).toBeGreaterThan(800 / ROTATION);
    },
  ],
  [
    "background work keeps its share beside many clients",
    "background-starves",
    async (loop) => {
      const clients = times(100, (n) => loop.spin(loop.flow(`client ${n}`), 2));
      expect(await shareOf(loop, [loop.spin("background", 2)], clients)).toBeCloseTo(1 / 3, 1);
    },
  ],
  [
    "long steps of background work leave time for clients",
    "background-takes-all",
    async (loop) => {
      expect(await shareOf(loop, [loop.spin(loop.flow("a"), 4)], [loop.spin("background", 12)])).toBeCloseTo(1 / 4, 1);
    },
  ],
  ...["accepts-wait-for-slices", "accepts-starve-slices"].map((mutant): (typeof CASES)[number] => [
    "accepting connections and queued work share the time",
    mutant,
    async (loop) => {
      const works = times(10, () => loop.spin(loop.flow("a"), 2));
      for (let n = 0; n < 1000; n++) {
        loop.scheduler.onAccepted();
        await loop.iterate();
      }
      expect(total(works) / loop.clock.nowMs).toBeCloseTo(0.5, 1);
    },
  ]),
  [
    "two lists run at a time, until they are encoded",
    "encodings-unlimited",
    async (loop) => {
      const lists = times(20, () => loop.list(loop.flow("a")));
      while (count(lists, "done") < 20) {
        await loop.iterate();
        expect(count(lists, "running")).toBeLessThanOrEqual(2);
      }
    },
  ],
  [
    "begun responses finish before all others start, although their clients pause",
    "resumed-scans-take-no-place",
    async (loop) => {
      const streams = times(200, (n) => loop.stream(loop.flow(`client ${n}`), 30, 3));
      await loop.run(600);
      expect(count(streams, "done")).toBeGreaterThan(10);
    },
  ],
  [
    "a response keeps one place, however many pieces it has",
    "pieces-pile-up-places",
    async (loop) => {
      loop.stream(loop.flow("a"), 1000, 0);
      await loop.run(50);
      const second = loop.stream(loop.flow("a"), 5, 0);
      await loop.run(50);
      expect(second.state).toBe("done");
    },
  ],
  [
    "short scans use the whole budget of an iteration",
    "gate-turns-once",
    async (loop) => {
      const call = { flow: loop.flow("a") };
      let done = 0;
      for (let n = 0; n < 200; n++) void loop.scheduler.scan(call, 30, async () => (done += 1));
      await loop.iterate();
      await loop.iterate();
      expect(done).toBe(200);
    },
  ],
  [
    "a cheap read that misses the caches waits once the iteration is long",
    "cheap-reads-unlimited",
    async (loop) => {
      const call = { flow: loop.flow("a") };
      for (let n = 0; n < 100; n++) void loop.scheduler.scan(call, 1, async () => (loop.clock.nowMs += 1));
      expect(loop.clock.nowMs).toBe(BUDGET_MS);
    },
  ],
  [
    "responses that no client reads delay no list",
    "slow-client-keeps-place",
    async (loop) => {
      const lists = times(10, () => loop.list(loop.flow("a")));
      await loop.run(300);
      expect(count(lists, "done")).toBe(10);
    },
  ],
  [
    "a page passes the long lists of its own connection",
    "one-size-class",
    async (loop) => {
      const flow = loop.flow("a");
      times(10, () => loop.list(flow, { keys: 1_000_000, readMs: 1000 }));
      const page = loop.list(flow, { keys: 500, readMs: 1, encodeMs: 1 });
      await loop.run(50);
      expect(page.state).toBe("done");
    },
  ],
  [
    "a quiet client's list starts beside those of a client with a queue",
    "no-reserve",
    async (loop) => {
      times(10, () => loop.list(loop.flow("noisy"), { readMs: 1000 }));
      const list = loop.list(loop.flow("quiet"));
      await loop.run(100);
      expect(list.state).toBe("done");
    },
  ],
  [
    "a call that expires while it waits never starts",
    "expired-work-starts",
    async (loop) => {
      const flow = loop.flow("a");
      times(2, () => loop.list(flow));
      const late = loop.list(flow, { timeoutMs: 10 });
      await loop.run(200);
      expect(late.state).toBe("expired while waiting");
    },
  ],
  [
    "at four times the capacity, over 80 % of the time goes to lists that finish",
    "oldest-always-first",
    async (loop) => {
      const lists = flood(loop, loop.flow("a"));
      await loop.run(6000);
      expect(count(lists, "done") * 24).toBeGreaterThan(0.8 * 6000);
    },
  ],
  [
    "calls without a deadline finish while the newest go first",
    "no-rotation",
    async (loop) => {
      const flow = loop.flow("a");
      flood(loop, flow);
      await loop.run(1000);
      const patient = times(5, () => loop.list(flow));
      await loop.run(4000);
      expect(count(patient, "done")).toBe(5);
    },
  ],
  [
    "an ordered gate keeps each flow's order while callers give up",
    "writes-reordered",
    async (loop) => {
      const [gate, flow] = [loop.orderedGate(1), loop.flow("a")];
      const started: number[] = [];
      gate.tryEnter(flow);
      for (let n = 0; n < 5; n++) {
        const ticket = gate.wait(flow, 1, () => {
          started.push(n);
          gate.leave();
        });
        if (n === 1) gate.drop(ticket);
      }
      gate.leave();
      expect(gate.tryEnter(flow)).toBe(false);
      await settle();
      expect([started, gate.used]).toEqual([[0, 2, 3, 4], 0]);
    },
  ],
];

test.each(CASES)("%s, unlike with %s", async (_, mutant, run) => {
  await run(new ManualLoop());
  const faulty = await importFaulty<{ ManualLoop: typeof ManualLoop }>([mutant], "test/support/manual-loop.ts");
  await expect(run(new faulty.ManualLoop())).rejects.toMatchObject({ name: "AssertionError" });
});
