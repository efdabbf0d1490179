import { expect, test } from "vitest";
import { ForgetfulLevel } from "../../test/support/forgetful-level.ts";
import { type Random, seededRandom } from "../base/random.ts";
import { type BackendBatch, createBatch, LevelBackend, RowSpace } from "./index.ts";
import { Views } from "./views.ts";

const KEYS = 12;
/** In spaces whose rows come and go, and in that of revisions, which are written once. */
const nameOf = (space: number, n: number): Uint8Array => Uint8Array.of(space, n >> 8, n & 255);

/**
 * Reads of all kinds that begin at any time, beside writes one after the other, as a member does
 * it. Returns what should be there in the end.
 */
async function live(store: LevelBackend, random: Random, rounds: number): Promise<Map<string, number>> {
  const model = new Map<string, number>();
  const reads = new Set<Promise<unknown>>();
  let revision = 0;
  const read = async (): Promise<void> => {
    const keys = Array.from({ length: KEYS }, (_, i) => nameOf(RowSpace.lease, i));
    const kind = random.below(3);
    if (kind === 0) await store.get(keys[random.below(KEYS)] as Uint8Array);
    else if (kind === 1) await store.getMany(keys);
    else {
      const rows = store.iterate({ gte: Uint8Array.of(0), reverse: random.chance({ of: 1, outOf: 2 }) });
      while ((await rows.next(1 + random.below(5))).length > 0 && random.chance({ of: 3, outOf: 4 }));
      // Left open: that must not matter.
    }
  };
  const fill = (batch: BackendBatch, round: number): void => {
    revision += 1;
    const added = nameOf(RowSpace.revision, revision);
    batch.put(added, Uint8Array.of(round));
    model.set(added.join(), round);
    if (random.chance({ of: 1, outOf: 2 })) return;
    for (const space of [RowSpace.lease, RowSpace.meta]) {
      const key = nameOf(space, random.below(KEYS));
      if (random.chance({ of: 1, outOf: 2 })) {
        batch.put(key, Uint8Array.of(round));
        model.set(key.join(), round);
      } else {
        batch.delete(key);
        model.delete(key.join());
      }
    }
    const old = nameOf(RowSpace.revision, 1 + random.below(revision));
    batch.delete(old);
    model.delete(old.join());
  };
  for (let round = 0; round < rounds; round++) {
    for (let i = random.below(4); i > 0; i--) {
      const reading = read().finally(() => reads.delete(reading));
      reads.add(reading);
    }
    const batch = createBatch();
    fill(batch, round & 255);
    await store.write(batch);
    if (random.chance({ of: 1, outOf: 10 })) await store.checkpoint();
  }
  await Promise.all(reads);
  return model;
}

test("nothing that was removed or replaced comes back, although LevelDB forgets such changes while anybody reads", async () => {
  for (let seed = 1; seed <= 10; seed++) {
    const random = seededRandom(seed);
    const level = new ForgetfulLevel(random);
    const store = new LevelBackend(level.store, "nowhere");
    const expected = await live(store, random, 200);
    const rows = await store.iterate({ gte: Uint8Array.of(0) }).next(10_000);
    expect(new Map(rows.map(([key, value]) => [key.join(), value[0]])), `seed ${seed}`).toEqual(expected);
    expect(level.forgotten).toBe(0);
  }
});

test("the model forgets what a snapshot is open for, so that the test above says something", async () => {
  const level = new ForgetfulLevel(seededRandom(1));
  const change = async (value: number | undefined): Promise<void> => {
    const batch = level.batch();
    if (value === undefined) batch._del(Uint8Array.of(1));
    else batch._put(Uint8Array.of(1), Uint8Array.of(value));
    await batch._write();
  };
  await change(1);
  const iterator = level.iterator({});
  await change(undefined);
  await iterator.close();
  expect(level.getSync(Uint8Array.of(1))).toEqual(Uint8Array.of(1));
  expect(level.forgotten).toBe(1);
});

test("neither reads nor changes are held up for ever by a stream of the others", async () => {
  const views = new Views();
  const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));
  let reads = 0;
  let changes = 0;
  let busy = true;
  const reader = async (): Promise<void> => {
    while (busy) {
      await views.during(async () => {
        expect(views.none).toBe(false);
        await turn();
      });
      reads += 1;
    }
  };
  const changer = async (): Promise<void> => {
    while (busy) {
      await views.without(async () => {
        expect(views.none).toBe(true);
        await turn();
      });
      changes += 1;
    }
  };
  const all = [reader(), reader(), reader(), changer()];
  for (let i = 0; i < 1000; i++) await turn();
  busy = false;
  await Promise.all(all);
  expect(Math.min(reads, changes)).toBeGreaterThan(100);
});

test("a read that fails lets the next change in, and a change that fails the next read", async () => {
  const views = new Views();
  const failing = views.during(() => Promise.reject(new Error("read")));
  const changing = views.without(() => Promise.reject(new Error("change")));
  const reading = views.during(async () => "read");
  await expect(failing).rejects.toThrow("read");
  await expect(changing).rejects.toThrow("change");
  expect(await reading).toBe("read");
});
