import { expect, it } from "vitest";
import { silentLogger } from "../../../src/base/logger.ts";
import { RowCorruptError } from "../../../src/mvcc/index.ts";
import { IndexSaver } from "../../../src/server/background/index-saver.ts";
import type { IndexPlace } from "../../../src/server/state/index-file.ts";
import type { State } from "../../../src/server/state/state.ts";
import { SimClock } from "../../../src/testing/simulation/sim-clock.ts";

function keeperOf(state: object, clock = new SimClock()): IndexSaver {
  return new IndexSaver({
    clock,
    logger: silentLogger,
    place: { disk: {}, directory: "db" } as unknown as IndexPlace,
    state: () => state as State,
    onFatal: () => undefined,
  });
}

it("a damaged row among those that the start did not read stops the member", async () => {
  const damage = new RowCorruptError({ main: 2, sub: 0, problem: "is not as it was written" });
  const state = { store: { readUnread: () => Promise.reject(damage) }, writer: { failed: undefined } };
  const fatal: Error[] = [];
  const keeper = new IndexSaver({
    clock: new SimClock(),
    logger: silentLogger,
    place: { disk: {}, directory: "db" } as unknown as IndexPlace,
    state: () => state as unknown as State,
    onFatal: (error) => fatal.push(error),
  });
  keeper.resume();
  await new Promise((resolve) => setImmediate(resolve));
  await keeper.pause();
  expect(fatal).toEqual([damage]);
});

it("saves the index again when much was written since, in however few requests", async () => {
  const saves = async (rows: number, bytes: number): Promise<boolean> => {
    let saved = false;
    const state = {
      savedIndex: { appended: { rows: 1000, bytes: 1e6 } },
      store: { rowCount: 1e5, bytesInUse: bytes, appended: { rows, bytes } },
      writer: {
        failed: undefined,
        checkpoint: () => {
          saved = true;
          return Promise.reject(new Error("far enough"));
        },
      },
    };
    const keeper = keeperOf(state);
    keeper.consider();
    await new Promise((resolve) => setImmediate(resolve));
    // What could not be saved is not tried again before as much has been written once more.
    if (saved) {
      saved = false;
      keeper.consider();
      await keeper.pause();
      expect(saved).toBe(false);
      saved = true;
    }
    return saved;
  };
  expect(await saves(1100, 1.1e6)).toBe(false);
  expect(await saves(1000 + 6e5, 1.9e6)).toBe(true);
  expect(await saves(1100, 1e9)).toBe(true);
});

it.each([
  ["when the writes pause", 5, 7],
  ["after a minute of writes", 1000, 600],
])("saves a smaller change %s", async (_when, writingSteps, expectedSteps) => {
  const clock = new SimClock();
  let isSaved = false;
  const store = { rowCount: 1e6, bytesInUse: 1e6, appended: { rows: 1e5, bytes: 0 } };
  const checkpoint = (): Promise<never> => {
    isSaved = true;
    return Promise.reject(new Error("far enough"));
  };
  const saver = keeperOf({ store, writer: { failed: undefined, checkpoint } }, clock);
  let steps = 0;
  for (; !isSaved && steps < 1000; steps += 1) {
    if (steps < writingSteps) {
      store.appended = { rows: store.appended.rows + 1, bytes: 0 };
      saver.consider();
    }
    let isOver = false;
    clock.timer(100, () => {
      isOver = true;
    });
    while (!isOver) clock.fireNext();
    await new Promise((resolve) => setImmediate(resolve));
  }
  expect(Math.abs(steps - expectedSteps)).toBeLessThanOrEqual(1);
});

it.each([
  ["the first", undefined],
  ["a later one", { appended: { rows: 1000, bytes: 1e6 } }],
])("an index save that shutdown interrupts, %s, is completed on close", async (_which, savedIndex) => {
  let begun = 0;
  const state = {
    savedIndex,
    store: { rowCount: 1e6, bytesInUse: 3e6, appended: { rows: 1e6, bytes: 3e6 } },
    writer: {
      failed: undefined,
      checkpoint: () => {
        begun += 1;
        return Promise.reject(new Error("far enough"));
      },
    },
  };
  const keeper = keeperOf(state);
  keeper.consider();
  await keeper.close(true);
  expect(begun).toBe(2);
});
