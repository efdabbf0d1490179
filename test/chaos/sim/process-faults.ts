/**
 * What goes wrong in the process around a member: its one thread is held by long pieces of work,
 * and others have taken all file descriptors.
 */
import { DiskError } from "../../support/model-disk.ts";
import { Dice, seedFor } from "./dice.ts";
import type { Machine } from "./machine.ts";
import type { PlanOptions, Target } from "./plan.ts";
import type { World } from "./world.ts";

export type ProcessFault =
  /**
   * For a while each turn of the event loop takes about `turnMs`: heartbeats leave late, and what
   * comes waits.
   */
  | { readonly kind: "long-turns"; readonly at: number; readonly forMs: number; readonly target: Target; readonly turnMs: number }
  /** No file can be opened, by the log or by the store. */
  | { readonly kind: "no-descriptors"; readonly at: number; readonly forMs: number; readonly target: Target };

/** Out of dice of their own, so that a seed keeps all else that it has decided so far. */
export function makeProcessFaults(seed: number, durationMs: number, { faults: wanted }: PlanOptions): ProcessFault[] {
  const faults: ProcessFault[] = [];
  for (const [number, kind] of (["long-turns", "no-descriptors"] as const).entries()) {
    const dice = new Dice(seedFor(seed, 21 + number));
    if (wanted === undefined ? dice.percent(70) : !wanted.includes(kind)) continue;
    const everyMs = dice.pick([2000, 8000, 20_000]);
    for (let at = dice.between(0, everyMs); at < durationMs; at += dice.between(everyMs >> 1, everyMs * 2)) {
      faults.push(makeFault(dice, kind, at));
    }
  }
  return faults;
}

function makeFault(dice: Dice, kind: ProcessFault["kind"], at: number): ProcessFault {
  const target = dice.weighted({ leader: 50, follower: 20, any: 20, all: 10 });
  if (kind === "no-descriptors") return { kind, at, target, forMs: dice.pick([10, 500, 3000, 10_000]) };
  return { kind, at, target, forMs: dice.pick([500, 3000, 10_000]), turnMs: dice.pick([20, 100, 300, 1000, 3000]) };
}

export function holdThread(world: World, machine: Machine, { forMs, turnMs }: ProcessFault & { kind: "long-turns" }, dice: Dice): void {
  const { life } = machine;
  if (life === undefined) return;
  world.trace(machine.name, `has turns of ${turnMs} ms for ${forMs} ms`);
  const end = world.now + forMs;
  const turn = (): void => {
    if (life.dead || world.calm || world.now >= end) return;
    const ms = dice.between(turnMs >> 1, turnMs * 2);
    // Timers first: a thread that works was not waiting for input.
    world.scheduler.block(life, ms, false);
    world.after(ms + dice.pick([0.1, 1, 5]), turn);
  };
  turn();
}

/**
 * The store opens files as it goes on, too: its next write may be the one that needs a new one.
 * Returns what ends it.
 */
export function takeDescriptors(
  world: World,
  machine: Machine,
  { forMs }: ProcessFault & { kind: "no-descriptors" },
  dice: Dice,
): () => void {
  world.trace(machine.name, `cannot open any file for ${forMs} ms`);
  machine.disk.faults.noDescriptors = true;
  const storage = machine.stores.all.find((one) => one.holder !== undefined);
  if (storage !== undefined && dice.percent(50)) storage.failNextWrite = new DiskError("EMFILE", "too many open files");
  return () => {
    machine.disk.faults.noDescriptors = false;
  };
}
