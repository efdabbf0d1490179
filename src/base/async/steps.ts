/**
 * Interruptible work: a generator that yields wherever other work may run. The same code runs
 * synchronously for small inputs and across event-loop iterations for large ones.
 */

import { MergeSort } from "../collections/merge-sort.ts";
import type { Slicer } from "./slicer.ts";

export type Steps<Result> = Generator<undefined, Result, undefined>;

/** Loops yield after so many items that cost about a microsecond each. */
export const STEP_ITEMS = 2000;

/**
 * The result, if it takes no more than one step; else a promise of it. `pause` lets others run, and
 * may throw to end the work.
 */
export function inSteps<Result>(steps: Steps<Result>, pause: () => Promise<void>): Result | Promise<Result> {
  const first = steps.next();
  return first.done === true ? first.value : goOn(steps, pause);
}

async function goOn<Result>(steps: Steps<Result>, pause: () => Promise<void>): Promise<Result> {
  for (;;) {
    await pause();
    const next = steps.next();
    if (next.done === true) return next.value;
  }
}

/** Runs all steps synchronously. */
export function atOnce<Result>(steps: Steps<Result>): Result {
  for (;;) {
    const next = steps.next();
    if (next.done === true) return next.value;
  }
}

/** Runs the steps, yielding whenever the time slice is used up. */
export async function inSlices<Result>(steps: Steps<Result>, slicer: Slicer): Promise<Result> {
  for (;;) {
    const next = steps.next();
    if (next.done === true) return next.value;
    if (slicer.due) await slicer.pause();
  }
}

/** Sorts items that are usually sorted already. Returns a copy only if they are not. */
export function* sortedInSteps<Item>(items: readonly Item[], compare: (a: Item, b: Item) => number): Steps<readonly Item[]> {
  let isSorted = true;
  for (let at = 1; at < items.length && isSorted; at += 1) {
    isSorted = compare(items[at - 1] as Item, items[at] as Item) <= 0;
    if (at % STEP_ITEMS === 0) yield;
  }
  if (isSorted) return items;
  const order = new Uint32Array(items.length);
  for (let at = 0; at < order.length; at += 1) {
    order[at] = at;
    if (at % STEP_ITEMS === STEP_ITEMS - 1) yield;
  }
  const sort = new MergeSort(order, (a, b) => compare(items[a] as Item, items[b] as Item));
  while (!sort.run(STEP_ITEMS)) yield;
  return yield* mapInSteps(order, (at) => items[at] as Item);
}

export function* mapInSteps<From, To>(items: ArrayLike<From>, map: (item: From) => To): Steps<To[]> {
  const mapped = new Array<To>(items.length);
  for (let at = 0; at < mapped.length; at += 1) {
    mapped[at] = map(items[at] as From);
    if (at % STEP_ITEMS === STEP_ITEMS - 1) yield;
  }
  return mapped;
}
