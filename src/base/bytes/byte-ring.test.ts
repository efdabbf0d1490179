/**
 * Both sides of a ring in every order in which two threads can get on, step by step. Real threads
 * under load are in `test/modules/embed/thread-link.test.ts`.
 */
import { describe, expect, it, vi } from "vitest";
import { IS_FULL } from "../../../test/support/amounts.ts";
import { RingReader, RingWriter, ringMemory } from "./byte-ring.ts";

const NOTHING = (): void => undefined;

/** What a side does until it is stopped: `asleep` is where it waits to be woken. */
type Script = (side: { wake: () => void; asleep: () => void; memory: SharedArrayBuffer }) => void;

/** Thrown into a side at the step that is not its turn yet. */
const STOP = new Error("not yet");

/**
 * Runs two scripts in every order of their atomic steps, by real code. JavaScript cannot be stopped
 * in the middle, so a side goes on by being run again from its beginning: it gets the results that
 * it got before, and takes one new step. Returns how the scripts can end: "done", or "stuck" when
 * neither can go on.
 */
function everyOrder(memoryBytes: number, scripts: readonly [Script, Script]): Set<string> {
  interface State {
    readonly words: readonly number[];
    /** Results of the steps of each side so far. */
    readonly logs: readonly [readonly number[], readonly number[]];
    readonly woken: readonly [boolean, boolean];
    readonly done: readonly [boolean, boolean];
  }
  const memory = ringMemory(memoryBytes);
  const words = new Int32Array(memory, 0, 64);
  const { load, store, exchange } = Atomics;
  /** One step of the side that runs: its result of before, or a new one. */
  let one: (act: () => number) => number = (act) => act();
  Object.assign(Atomics, {
    load: (array: Int32Array, index: number) => one(() => load(array, index)),
    store: (array: Int32Array, index: number, value: number) => one(() => store(array, index, value)),
    exchange: (array: Int32Array, index: number, value: number) => one(() => exchange(array, index, value)),
  });

  /** The state after one more step of a side; undefined when it sleeps. */
  function step(state: State, side: 0 | 1): State | undefined {
    for (const [i, word] of state.words.entries()) words[16 * i] = word;
    const log = [...state.logs[side]];
    const woken: [boolean, boolean] = [...state.woken];
    const done: [boolean, boolean] = [...state.done];
    let at = 0;
    let taken = false;
    let sleeps = false;
    one = (act) => {
      if (at === log.length) {
        if (taken) throw STOP;
        log.push(act());
        taken = true;
      }
      at += 1;
      return log[at - 1] as number;
    };
    const wake = (): number => {
      woken[1 - side] = true;
      return 0;
    };
    const sleep = (): number => {
      if (!woken[side]) {
        sleeps = true;
        throw STOP;
      }
      woken[side] = false;
      return 0;
    };
    try {
      scripts[side]({ memory, wake: () => void one(wake), asleep: () => void one(sleep) });
      done[side] = true;
    } catch (error) {
      if (error !== STOP) throw error;
    }
    if (sleeps) return undefined;
    return {
      words: [0, 16, 32, 48].map((i) => words[i] as number),
      logs: side === 0 ? [log, state.logs[1]] : [state.logs[0], log],
      woken,
      done,
    };
  }

  const ends = new Set<string>();
  const seen = new Set<string>();
  const open: State[] = [{ words: [0, 0, 0, 0], logs: [[], []], woken: [false, false], done: [false, false] }];
  try {
    for (let state = open.pop(); state !== undefined; state = open.pop()) {
      const name = `${state.logs[0]}|${state.logs[1]}|${state.woken}|${state.words}`;
      if (seen.has(name)) continue;
      seen.add(name);
      const next = ([0, 1] as const).flatMap((side) => (state.done[side] ? [] : (step(state, side) ?? [])));
      if (next.length === 0) ends.add(state.done[0] && state.done[1] ? "done" : "stuck");
      open.push(...next);
    }
  } finally {
    Object.assign(Atomics, { load, store, exchange });
  }
  expect(seen.size).toBeGreaterThan(100);
  return ends;
}

function writes(messages: number, length: number): Script {
  return ({ memory, wake, asleep }) => {
    const writer = new RingWriter(memory, wake);
    for (let i = 0; i < messages; i += 1) {
      for (let rest = length; rest > 0;) {
        const written = writer.write(new Uint8Array(rest));
        rest -= written;
        if (rest > 0) asleep();
      }
    }
  };
}

function reads(total: number, Reader = RingReader): Script {
  return ({ memory, wake, asleep }) => {
    const reader = new Reader(memory, wake);
    for (let left = total; left > 0;) {
      const bytes = reader.read();
      if (bytes !== undefined) left -= bytes.length;
      else if (reader.sleep()) asleep();
    }
  };
}

describe("a ring", () => {
  it("wakes its reader in every order of their steps", () => {
    expect(everyOrder(16, IS_FULL ? [writes(3, 2), reads(6)] : [writes(2, 2), reads(4)])).toEqual(new Set(["done"]));
  });

  it("wakes a writer that waits for space in every order of their steps", () => {
    expect(everyOrder(4, IS_FULL ? [writes(2, 3), reads(6)] : [writes(1, 6), reads(6)])).toEqual(new Set(["done"]));
  });

  it("loses a wake-up in this test if it skips the recheck before sleeping", () => {
    class Careless extends RingReader {
      override sleep(): boolean {
        Atomics.store(this.head, 32, 1);
        return true;
      }
    }
    expect(everyOrder(16, [writes(2, 2), reads(4, Careless)])).toContain("stuck");
  });

  it("gives the bytes in their order, around its end and beyond its size", () => {
    const memory = ringMemory(16);
    const writer = new RingWriter(memory, NOTHING);
    const reader = new RingReader(memory, NOTHING);
    const sent = Uint8Array.from({ length: 100 }, (_, i) => i);
    const got: number[] = [];
    expect(reader.read()).toBeUndefined();
    for (let at = 0; at < sent.length;) {
      at += writer.write(sent.subarray(at, at + 7));
      at += writer.write(sent.subarray(at));
      got.push(...(reader.read() ?? []));
    }
    expect(got).toEqual([...sent]);
    expect(writer.write(new Uint8Array(0))).toBe(0);
  });

  it.each([2 ** 31, 2 ** 32])("continues when its positions pass %i", (passed) => {
    const memory = ringMemory(16);
    const words = new Int32Array(memory);
    // As after so many bytes.
    words[0] = passed - 6;
    words[16] = passed - 6;
    const writer = new RingWriter(memory, NOTHING);
    const reader = new RingReader(memory, NOTHING);
    for (let i = 0; i < 4; i += 1) {
      expect(writer.write(new Uint8Array(20).fill(i))).toBe(16);
      expect(reader.read()).toEqual(new Uint8Array(16).fill(i));
      expect(reader.read()).toBeUndefined();
      expect(writer.write(Uint8Array.of(1, 2, 3))).toBe(3);
      expect(reader.read()).toEqual(Uint8Array.of(1, 2, 3));
    }
  });

  it("wakes only a sleeping side, and only once", () => {
    const memory = ringMemory(16);
    const wake = vi.fn();
    const writer = new RingWriter(memory, wake);
    const reader = new RingReader(memory, NOTHING);
    writer.write(new Uint8Array(1));
    expect(reader.sleep()).toBe(false);
    reader.read();
    expect(wake).not.toHaveBeenCalled();
    expect(reader.sleep()).toBe(true);
    writer.write(new Uint8Array(1));
    writer.write(new Uint8Array(1));
    expect(wake).toHaveBeenCalledTimes(1);
  });

  it("has a size that is a power of two", () => {
    for (const size of [0, 3, 1000, 2 ** 31]) expect(() => ringMemory(size)).toThrow(RangeError);
  });
});
