/** Faults that leave a member running and responsive, while its disk or its apply loop lags. */
import { Dice, seedFor } from "./dice.ts";
import type { Machine } from "./machine.ts";
import type { PlanOptions, Target } from "./plan.ts";
import { isDrawn } from "./swarm.ts";
import type { World } from "./world.ts";

export type StallFault =
  /** No fsync and no write to the store completes until the fault ends. */
  | { readonly kind: "hung-disk"; readonly at: number; readonly forMs: number; readonly target: Target }
  /**
   * Each write to the store takes `writeMs`, while the log stays fast. Plans with this fault have
   * a small `pendingBytesMax`, so the apply loop waits for those writes and the commit index runs
   * ahead of it.
   */
  | { readonly kind: "slow-apply"; readonly at: number; readonly forMs: number; readonly target: Target; readonly writeMs: number };

export function makeStallFaults(seed: number, durationMs: number, options: PlanOptions): StallFault[] {
  const faults: StallFault[] = [];
  for (const [number, kind] of (["hung-disk", "slow-apply"] as const).entries()) {
    const dice = new Dice(seedFor(seed, 41 + number));
    if (!isDrawn(kind, dice, options)) continue;
    const everyMs = options.faultsEveryMs ?? dice.pick([3000, 8000, 20_000]);
    for (let at = dice.between(0, everyMs); at < durationMs; at += dice.between(everyMs >> 1, everyMs * 2)) {
      const common = { at, forMs: dice.pick([1000, 4000, 12_000]), target: dice.weighted({ leader: 60, follower: 20, any: 20 }) };
      faults.push(kind === "hung-disk" ? { kind, ...common } : { kind, ...common, writeMs: dice.pick([200, 1000, 4000]) });
    }
  }
  return faults;
}

/** Returns false if the machine already has this fault. */
export function stall(world: World, machine: Machine, fault: StallFault): boolean {
  if (fault.kind === "hung-disk") return hangDisk(world, machine, fault.forMs);
  if (machine.slowStoreWriteMs > 0) return false;
  world.trace(machine.name, `applies slowly (${fault.writeMs} ms per write to the store) for ${fault.forMs} ms`);
  machine.slowStoreWriteMs = fault.writeMs;
  world.after(fault.forMs, () => {
    machine.slowStoreWriteMs = 0;
  });
  return true;
}

/** Returns false if the disk already hangs. */
export function hangDisk(world: World, machine: Machine, forMs: number): boolean {
  if (machine.isDiskHung) return false;
  world.trace(machine.name, `has a hung disk for ${forMs} ms`);
  machine.hangDisk();
  world.after(forMs, () => machine.resumeDisk());
  return true;
}
