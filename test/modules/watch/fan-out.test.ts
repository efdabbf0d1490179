/** How often a stream with many watchers is read. */
import { expect, test } from "vitest";
import { ResponseHeader, type WatchResponse } from "../../../src/api/index.ts";
import { WatchReader } from "../../../src/watch/index.ts";
import { ManualClock, settle } from "../../support/manual-clock.ts";
import { HubHarness } from "../../support/watch-harness.ts";

const WATCHERS = 100;

/** A stream with a watcher for each key, which is read as fast as it lets itself be. */
async function watching(keys: readonly string[]) {
  const hub = new HubHarness();
  const clock = new ManualClock();
  const client = hub.open();
  for (const key of keys) client.create({ key });
  const reader = new WatchReader(client.stream, (revision) => ResponseHeader.create({ revision }), clock);
  await reader.next();
  const heard: WatchResponse[] = [];
  const ended = (async () => {
    for (let some = await reader.next(); some !== undefined; some = await reader.next()) heard.push(...some);
  })();
  const take = (): number[] => heard.splice(0).map(({ events }) => events.length);
  /** How many events each response has that comes at once. */
  const put = async (...keys: string[]): Promise<number[]> => {
    for (const key of keys) hub.put(key, "v");
    reader.wake();
    await settle();
    return take();
  };
  return { clock, reader, ended, put, take };
}

const each = <T>(value: T): T[] => new Array<T>(WATCHERS).fill(value);

test("infrequent changes are sent immediately", async () => {
  const { clock, put } = await watching(each("a"));
  for (let n = 0; n < 50; n += 1) {
    clock.nowMs += 25;
    expect(await put("a")).toEqual(each(1));
  }
});

test("rapid changes are batched briefly, and all are sent", async () => {
  const { clock, put, take } = await watching(each("a"));
  for (let n = 0; n < 20 && clock.pending === 0; n += 1) expect(await put("a")).toEqual(each(1));
  for (let n = 0; n < 7; n += 1) expect(await put("a")).toEqual([]);
  expect(await clock.fire()).toBeLessThanOrEqual(25);
  expect(take()).toEqual(each(7));
});

test("a few watchers never wait, however fast changes come", async () => {
  const { put } = await watching(each("a").slice(0, 10));
  for (let n = 0; n < 200; n += 1) expect(await put("a")).toHaveLength(10);
});

test("watchers of different keys never wait: they have nothing to join", async () => {
  const keys = each("").map((_, n) => `key${n}`);
  const { put } = await watching(keys);
  for (let n = 0; n < 50; n += 1) expect(await put(...keys)).toEqual(each(1));
});

test("a throttled stream closes immediately, and leaves no timer", async () => {
  const { clock, reader, ended, put } = await watching(each("a"));
  for (let n = 0; n < 20; n += 1) await put("a");
  expect(clock.pending).toBe(1);
  reader.end("closed");
  await ended;
  expect(clock.pending).toBe(0);
});
