import { expect, test } from "vitest";
import { importFaulty } from "../../../test/support/faulty-code.ts";
import { ManualClock, settle } from "../../../test/support/manual-clock.ts";
import { Flow } from "../scheduler/flow.ts";
import { BytePool, type Hold, STALL_MS, tooManyBytes, WAIT_MS_MAX, WAITING_MAX, type WorkKind } from "./byte-pool.ts";
import { LightAbort } from "./light-abort.ts";

function poolOf(Pool: typeof BytePool) {
  const clock = new ManualClock();
  const pool = new Pool(clock, 100);
  const take = (kind: WorkKind, bytes: number, signal?: LightAbort, flow?: Flow): { hold?: Hold; error?: Error } => {
    const work = {};
    pool.take(kind, bytes, signal, tooManyBytes, flow).then(
      (hold) => Object.assign(work, { hold }),
      (error: unknown) => Object.assign(work, { error }),
    );
    return work;
  };
  return { clock, pool, take };
}

/** Each case, with the mutant that it detects. */
const CASES: [title: string, mutant: string, run: (of: ReturnType<typeof poolOf>) => Promise<void>][] = [
  [
    "work waits until its bytes fit, and leaves no timer",
    "pool-admits-all",
    async ({ clock, pool, take }) => {
      const [first, second] = [take("list", 60), take("list", 60)];
      await settle();
      expect([pool.usedBytes, pool.waiting]).toEqual([60, 1]);
      first.hold?.release();
      first.hold?.release();
      await settle();
      expect([second.hold?.bytes, pool.usedBytes, clock.pending]).toEqual([60, 60, 0]);
    },
  ],
  [
    "small work does not overtake large work of its kind",
    "pool-skips-queue",
    async ({ pool, take }) => {
      const first = take("list", 10);
      const signal = new LightAbort();
      const [large, small] = [take("list", 500, signal), take("list", 10)];
      await settle();
      expect([small.hold, first.hold?.tryGrow(20)]).toEqual([undefined, false]);
      signal.abort(undefined);
      await settle();
      expect([large.error, small.hold?.bytes, pool.waiting]).toEqual([tooManyBytes(), 10, 0]);
    },
  ],
  [
    "a full pool runs one piece of work of each kind, of any size",
    "pool-blocks-other-kinds",
    async ({ pool, take }) => {
      const works = [take("list", 500), take("list", 1), take("request", 30), take("request", 30)];
      await settle();
      expect([...works.map(({ hold }) => hold?.bytes), pool.waiting]).toEqual([500, undefined, 30, undefined, 2]);
    },
  ],
  [
    "a stalled client loses its call, but only while other work waits",
    "pool-keeps-stalled",
    async ({ clock, pool, take }) => {
      let evictions = 0;
      pool.tryTake("list", 100)?.awaitClient(() => void evictions++);
      await clock.advanceAsync(10 * STALL_MS);
      expect(evictions).toBe(0);
      const next = take("list", 100);
      await clock.advanceAsync(STALL_MS);
      expect([evictions, next.hold?.bytes]).toEqual([1, 100]);
    },
  ],
  [
    "a slow client keeps its call",
    "pool-evicts-readers",
    async ({ clock, pool, take }) => {
      const hold = pool.tryTake("list", 100);
      hold?.awaitClient(() => undefined);
      take("list", 100);
      for (let i = 0; i < 10; i++) {
        await clock.advanceAsync(STALL_MS / 2);
        hold?.progressed();
      }
      expect(hold?.bytes).toBe(100);
    },
  ],
  [
    "a connection that holds half waits, and another of its client passes it",
    "pool-one-flow-takes-all",
    async ({ take }) => {
      const slow = new Flow("proxy");
      const works = [slow, slow, slow, new Flow("proxy")].map((flow) => take("list", 25, undefined, flow));
      await settle();
      expect(works.map(({ hold }) => hold?.bytes)).toEqual([25, 25, undefined, 25]);
    },
  ],
  [
    "a client with many connections leaves a quarter, and continues when it has released some",
    "pool-one-client-takes-all",
    async ({ take }) => {
      const works = ["slow", "slow", "slow", "slow", "fast"].map((address) => take("request", 25, undefined, new Flow(address)));
      await settle();
      expect(works.map(({ hold }) => hold?.bytes)).toEqual([25, 25, 25, undefined, 25]);
      works[0]?.hold?.release();
      await settle();
      expect(works[3]?.hold?.bytes).toBe(25);
    },
  ],
  [
    "a page starts although one connection has filled the pool with several kinds",
    "pool-reserves-nothing",
    async ({ take }) => {
      const slow = new Flow("proxy");
      const works = [take("list", 110, undefined, slow), ...[25, 5].map((bytes) => take("page", bytes, undefined, slow))];
      works.push(take("page", 5, undefined, new Flow("proxy")));
      await settle();
      expect(works.map(({ hold }) => hold?.bytes)).toEqual([110, 25, undefined, 5]);
    },
  ],
  [
    "the queue and each wait are bounded",
    "pool-waits-forever",
    async ({ clock, pool, take }) => {
      pool.tryTake("list", 100);
      const works = Array.from({ length: WAITING_MAX + 1 }, () => take("list", 1));
      await settle();
      expect(works.findIndex(({ error }) => error !== undefined)).toBe(WAITING_MAX);
      await clock.advanceAsync(WAIT_MS_MAX);
      expect([works[0]?.error?.message, pool.waiting]).toEqual(["etcdserver: too many requests", 0]);
    },
  ],
];

test.each(CASES)("%s, unlike with %s", async (_, mutant, run) => {
  await run(poolOf(BytePool));
  const faulty = await importFaulty<typeof import("./byte-pool.ts")>([mutant], "src/base/async/byte-pool.ts");
  await expect(run(poolOf(faulty.BytePool))).rejects.toMatchObject({ name: "AssertionError" });
});
