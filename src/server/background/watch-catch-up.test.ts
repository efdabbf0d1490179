import { expect, test } from "vitest";
import { Timers } from "../../base/async/timers.ts";
import type { Timer } from "../../base/clock.ts";
import type { MvccStore } from "../../mvcc/index.ts";
import type { WatchHub } from "../../watch/index.ts";
import { WatchCatchUp } from "./watch-catch-up.ts";

test("watchers that fall behind soon after a catch-up round are batched, and all catch up", async () => {
  const waiting: (() => void)[] = [];
  const timer = (_ms: number, fn: () => void): Timer => {
    waiting.push(fn);
    return { cancel: () => undefined };
  };
  const passes = async (): Promise<void> => {
    for (const fn of waiting.splice(0)) fn();
    await new Promise((resolve) => setImmediate(resolve));
  };
  const rounds: number[] = [];
  let lagging = 0;
  const hub = {
    get lagging() {
      return lagging > 0;
    },
    catchUp: async () => {
      rounds.push(lagging);
      lagging = 0;
    },
  } as unknown as WatchHub;
  const store = {} as MvccStore;
  const parts = { hub: () => hub, store: () => store, mayRun: () => true, onFatal: expect.unreachable };
  const catchUp = new WatchCatchUp({ timers: new Timers({ timer }), ...parts });
  const lag = async (): Promise<void> => {
    lagging += 1;
    catchUp.kick();
    await new Promise((resolve) => setImmediate(resolve));
  };
  await lag();
  expect(rounds).toEqual([1]);
  for (let n = 0; n < 5; n += 1) await lag();
  expect(rounds).toEqual([1]);
  await passes();
  expect(rounds).toEqual([1, 5]);
  await passes();
  await lag();
  expect(rounds).toEqual([1, 5, 1]);
});
