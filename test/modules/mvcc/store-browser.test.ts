/** Looking around in the store, against a list of everything that ever happened. */
import { beforeAll, describe, expect, test } from "vitest";
import { type KeyString, keyStringOf, utf8Bytes } from "../../../src/base/bytes/bytes.ts";
import { OPEN_END } from "../../../src/base/bytes/range-end.ts";
import { seededRandom } from "../../../src/base/random.ts";
import type { StoreBrowser } from "../../../src/mvcc/index.ts";
import { deleteOp, MvccHarness, putOp, reasonOf } from "../../support/mvcc-harness.ts";

interface Event {
  readonly key: string;
  readonly revision: number;
  readonly deleted: boolean;
  readonly value: string;
}

/** More than are looked at without a pause. */
const KEYS = 3000;
/** Everything up to there is compacted. */
const COMPACTED = KEYS + 500;

const ALL = ["" as KeyString, OPEN_END] as const;
const RANGES = [
  ALL,
  ["c" as KeyString, "f" as KeyString],
  ["d/0508" as KeyString, "d/0509" as KeyString],
  ["z" as KeyString, OPEN_END],
] as const;

let harness: MvccHarness;
const events: Event[] = [];
const ofKey = new Map<string, Event[]>();
let turns = 0;

async function looking<Result>(revision: number, work: (browser: StoreBrowser) => Promise<Result>): Promise<Result> {
  const browser = harness.store.browse(revision, async () => {
    turns += 1;
  });
  try {
    return await work(browser);
  } finally {
    browser.close();
  }
}

/** Keys and the revision that they are of, in order. */
function visible(revision: number, [from, to]: readonly [string, string]): [string, number][] {
  const last = new Map<string, Event>();
  const those = to === `${from}\0` ? (ofKey.get(from) ?? []) : events;
  for (const event of those) if (event.revision <= revision && event.key >= from && event.key < to) last.set(event.key, event);
  return [...last.values()]
    .filter(({ deleted }) => !deleted)
    .map(({ key, revision: at }) => [key, at] as [string, number])
    .sort(([a], [b]) => (a < b ? -1 : 1));
}

const changesIn = ([from, to]: readonly [string, string], after: number, upTo: number): Event[] =>
  events.filter(({ key, revision }) => key >= from && key < to && revision > after && revision <= upTo);

beforeAll(async () => {
  harness = await MvccHarness.open();
  const random = seededRandom(11);
  const alive = new Set<string>();
  const put = (key: string): void => {
    alive.add(key);
    const revision = harness.store.revision + 1;
    const value = `${key}@${revision}`;
    harness.put(key, value);
    events.push({ key, revision, deleted: false, value });
  };
  const keyOf = (n: number): string => `${"abcde"[n % 5]}/${String(n).padStart(4, "0")}`;
  for (let n = 0; n < KEYS; n += 1) put(keyOf(n));
  for (let n = 0; n < 1200; n += 1) {
    const key = keyOf(random.below(KEYS));
    if (alive.has(key) && random.below(3) === 0) {
      alive.delete(key);
      events.push({ key, revision: harness.store.revision + 1, deleted: true, value: "" });
      harness.delete(key);
    } else put(key);
    if (n % 400 === 0) await harness.flush();
  }
  // One transaction that changes many, and one key twice.
  const revision = harness.store.revision + 1;
  const gone = visible(revision, ["e/28", OPEN_END]).map(([key]) => key);
  harness.txn({ success: [deleteOp("e/28", "\0"), putOp(gone[0] as string, "again")] });
  for (const key of gone) events.push({ key, revision, deleted: true, value: "" });
  events.push({ key: gone[0] as string, revision, deleted: false, value: "again" });
  for (const event of events) ofKey.set(event.key, [...(ofKey.get(event.key) ?? []), event]);
  await harness.compactAll(KEYS + 300, 2000);
  // Asked for, and not done: nothing of it may be seen any more all the same.
  harness.compact(COMPACTED);
});

describe("the store browser", () => {
  test("counts, lists and seeks by position, at current and past revisions", async () => {
    const newest = harness.store.revision;
    for (const revision of [newest, newest - 1, COMPACTED + 400, COMPACTED]) {
      for (const range of RANGES) {
        const expected = visible(revision, range);
        await looking(revision, async (browser) => {
          expect(await browser.count(...range)).toBe(expected.length);
          expect((await browser.keys(...range, KEYS)).map(({ key, main }) => [key, main])).toEqual(expected);
          expect((await browser.keys(...range, 7)).map(({ key }) => key)).toEqual(expected.slice(0, 7).map(([key]) => key));
          for (const rank of [0, 1, 127, 128, 129, Math.floor(expected.length / 2), expected.length - 1, expected.length, 1_000_000])
            expect([rank, await browser.keyAt(...range, rank)]).toEqual([rank, expected[rank]?.[0]]);
        });
      }
    }
    expect(turns).toBeGreaterThan(0);
  });

  test("sees only revisions that are there", () => {
    const at = (revision: number) => () => harness.store.browse(revision, async () => undefined).close();
    expect([reasonOf(at(COMPACTED - 1)), reasonOf(at(COMPACTED)), reasonOf(at(harness.store.revision + 1))]).toEqual([
      "compacted",
      "accepted",
      "future-revision",
    ]);
  });

  // The third is where one key ends and the next one begins, and in no key.
  test.each([
    ["77", 0, 8],
    ["a/0", 0, 100],
    ["5a/", 0, 0],
    ["5a/0010", 0, 0],
    ["0", 3, 100],
    ["/", 1, 100],
    ["/", 2, 0],
    ["00", 5, 0],
    ["0", 100, 0],
  ])("finds keys by a part, page by page: %j behind %i bytes", async (text, behind, least) => {
    const part = { find: (keys: string, from: number) => keys.indexOf(text, from), length: text.length, behind };
    const newest = harness.store.revision;
    for (const range of [ALL, ["a/0013", "a/1730"] as [KeyString, KeyString]]) {
      const expected = visible(newest, range)
        .map(([key]) => key)
        .filter((key) => key.includes(text, behind) && key.length >= behind + text.length);
      expect(expected.length).toBeGreaterThanOrEqual(least / (range === ALL ? 1 : 8));
      const found: string[] = [];
      await looking(newest, async (browser) => {
        for (let next: KeyString | undefined = range[0]; next !== undefined;) {
          const page = await browser.search(next, range[1], part, 40, () => false);
          expect(page.keys.length).toBeLessThanOrEqual(40);
          found.push(...page.keys);
          next = page.next;
        }
        // However little time there is, it gets on.
        const little = await browser.search("" as KeyString, OPEN_END, { find: () => -1, length: 1 }, 4, () => true);
        expect([little.keys, (little.next ?? "") > ""]).toEqual([[], true]);
      });
      expect(found).toEqual(expected);
    }
  });

  test("returns the history of a key, starting with its value at the compaction", async () => {
    const newest = harness.store.revision;
    await looking(0, async (browser) => {
      for (const key of new Set(events.filter((_, n) => n % 23 === 0).map((event) => event.key))) {
        const before = visible(COMPACTED, [key, `${key}\0`]).map(([, revision]) => [revision, false]);
        const expected = [
          ...before,
          ...changesIn([key, `${key}\0`], COMPACTED, newest).map(({ revision, deleted }) => [revision, deleted]),
        ].reverse();
        const history = browser.history(key as KeyString);
        expect([key, history.map(({ main, version }) => [main, version === 0])]).toEqual([key, expected]);
      }
      expect(browser.history("nothing" as KeyString)).toEqual([]);
    });
  });

  test("finds what is deleted and can still be read", async () => {
    const newest = harness.store.revision;
    for (const range of RANGES) {
      const there = new Set(visible(newest, range).map(([key]) => key));
      const expected = new Map<string, number>();
      for (const { key, revision } of changesIn(range, COMPACTED, newest)) if (!there.has(key)) expected.set(key, revision);
      const found: [string, number][] = [];
      await looking(0, async (browser) => {
        for (let next: KeyString | undefined = range[0]; next !== undefined;) {
          const page = await browser.deleted(next, range[1], 9, () => false);
          for (const { deleted, last } of page.keys) {
            found.push([last.key, deleted]);
            expect(visible(deleted - 1, [last.key, `${last.key}\0`])).toEqual([[last.key, last.main]]);
            expect(browser.before(last.key, deleted)).toEqual(last);
          }
          next = page.next;
        }
      });
      expect(found).toEqual([...expected].sort(([a], [b]) => (a < b ? -1 : 1)));
    }
  });

  test("pages through the newest changes in whole revisions", async () => {
    const newest = harness.store.revision;
    for (const range of RANGES) {
      const found: [number, number][] = [];
      await looking(0, async (browser) => {
        for (let upTo = newest; ;) {
          const { groups, reached } = await browser.changes(...range, { after: 0, upTo }, 20, 3);
          for (const { main, count, changes } of groups) {
            found.push([main, count]);
            expect(changes.length).toBe(Math.min(count, 3));
          }
          const total = groups.reduce((sum, { count }) => sum + count, 0);
          expect(total - (groups.at(-1)?.count ?? 0)).toBeLessThan(20);
          if (reached <= COMPACTED) break;
          upTo = reached;
        }
      });
      const expected = new Map<number, number>();
      for (const { revision } of changesIn(range, COMPACTED, newest).reverse()) expected.set(revision, (expected.get(revision) ?? 0) + 1);
      expect(found).toEqual([...expected]);
    }
  });

  test("counts changes by time", async () => {
    const newest = harness.store.revision;
    for (const range of RANGES) {
      const bars = await looking(0, (browser) => browser.activity(...range, { after: COMPACTED + 100, upTo: newest }, 100));
      expect(bars).toEqual(
        bars.map((_, i) => changesIn(range, COMPACTED + 100 + i * 100, Math.min(newest, COMPACTED + 200 + i * 100)).length),
      );
      expect(bars).toHaveLength(Math.ceil((newest - COMPACTED - 100) / 100));
    }
  });

  test("loads key-values, and leaves out what is gone", async () => {
    await looking(0, async (browser) => {
      const keys = await browser.keys(...ALL, 40);
      const values: unknown[] = [];
      await browser.pairs([...keys, { main: 99_999, sub: 0 }], (pair, at) => {
        values[at] = pair === undefined ? undefined : keyStringOf(pair.valueBytes);
      });
      const valueAt = (key: string, main: number): string | undefined =>
        events.findLast((event) => event.key === key && event.revision === main)?.value;
      expect(values).toEqual([...keys.map(({ key, main }) => valueAt(key, main)), undefined]);
      expect(utf8Bytes(values[0] as string).length).toBeGreaterThan(0);
    });
  });

  test("protects its revision from compaction until it is closed", async () => {
    const browser = harness.store.browse(COMPACTED, async () => undefined);
    harness.compact(COMPACTED + 500);
    await harness.flush();
    const finished = harness.finishCompaction(100_000);
    const keys = await browser.keys(...ALL, KEYS);
    expect(keys.map(({ key, main }) => [key, main])).toEqual(visible(COMPACTED, ALL));
    let lost = 0;
    await browser.pairs(keys, (pair) => {
      if (pair === undefined) lost += 1;
    });
    expect(lost).toBe(0);
    browser.close();
    browser.close();
    await finished;
    expect(harness.store.readerCount).toBe(0);
  });
});

test("the newest changes are the same while they are in memory as when only the index knows them", async () => {
  const own = await MvccHarness.open();
  for (let n = 0; n < 60; n += 1) {
    own.put(`${"acd"[n % 3]}/${n % 7}`);
    if (n % 10 === 9) own.txn({ success: [putOp("f"), deleteOp("c/", "c0"), putOp("d/9"), putOp("c")] });
  }
  const upTo = own.store.revision;
  const changes = async (): Promise<unknown[]> => {
    const browser = own.store.browse(0, async () => undefined);
    const found: unknown[] = [];
    for (const range of RANGES) {
      for (const [span, max] of [[{ after: 0, upTo }, 5] as const, [{ after: 30, upTo: upTo - 3 }, 1000] as const]) {
        const { groups, reached } = await browser.changes(...range, span, max, 100);
        found.push(reached, ...groups.map((group) => ({ ...group, changes: group.changes.map((one) => ({ ...one, place: 0 })) })));
      }
    }
    browser.close();
    return found;
  };
  const inMemory = await changes();
  expect(inMemory.length).toBeGreaterThan(60);
  await own.flush();
  await own.restart();
  expect(await changes()).toEqual(inMemory);
});

test("the changes of a key with a lease have its create revision", async () => {
  const h = await MvccHarness.open({ leases: [7n] });
  for (const value of ["1", "2"]) h.put("a", value, { lease: 7n });
  const browser = h.store.browse(0, async () => undefined);
  expect(browser.history("a" as KeyString).map(({ create }) => create)).toEqual([2, 2]);
  browser.close();
});
