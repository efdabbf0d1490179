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
  | { readonly kind: "slow-apply"; readonly at: number; readonly forMs: number; readonly target: Target; readonly writeMs: number }
  /**
   * No file is in the page cache. Each read takes `readMs`, or hangs until the fault ends if that is
   * sooner. Plans with this fault have small caches.
   */
  | { readonly kind: "slow-reads"; readonly at: number; readonly forMs: number; readonly target: Target; readonly readMs: number };

export function makeStallFaults(seed: number, durationMs: number, options: PlanOptions): StallFault[] {
  const faults: StallFault[] = [];
  for (const [stream, kind] of [
    [41, "hung-disk"],
    [42, "slow-apply"],
    [141, "slow-reads"],
  ] as const) {
    const dice = new Dice(seedFor(seed, stream));
    if (!isDrawn(kind, dice, options)) continue;
    const everyMs = options.faultsEveryMs ?? dice.pick([3000, 8000, 20_000]);
    for (let at = dice.between(0, everyMs); at < durationMs; at += dice.between(everyMs >> 1, everyMs * 2)) {
      const common = { at, forMs: dice.pick([1000, 4000, 12_000]), target: dice.weighted({ leader: 60, follower: 20, any: 20 }) };
      if (kind === "hung-disk") faults.push({ kind, ...common });
      else if (kind === "slow-apply") faults.push({ kind, ...common, writeMs: dice.pick([200, 1000, 4000]) });
      else faults.push({ kind, ...common, readMs: dice.pick([15, 300, 12_000]) });
    }
  }
  return faults;
}

/** Returns false if the machine already has this fault. */
export function stall(world: World, machine: Machine, fault: StallFault): boolean {
  if (fault.kind === "hung-disk") return hangDisk(world, machine, fault.forMs);
  if (fault.kind === "slow-reads") return slowReads(world, machine, fault);
  if (machine.slowStoreWriteMs > 0) return false;
  world.trace(machine.name, `applies slowly (${fault.writeMs} ms per write to the store) for ${fault.forMs} ms`);
  machine.slowStoreWriteMs = fault.writeMs;
  world.after(fault.forMs, () => {
    machine.slowStoreWriteMs = 0;
  });
  return true;
}

function slowReads(world: World, machine: Machine, { forMs, readMs }: { readonly forMs: number; readonly readMs: number }): boolean {
  if (machine.slowReads !== undefined) return false;
  world.trace(machine.name, `reads slowly (${readMs} ms per read) for ${forMs} ms`);
  machine.slowReads = { readMs, until: world.now + forMs };
  machine.disk.faults.coldReads = true;
  world.after(forMs, () => {
    machine.slowReads = undefined;
    machine.disk.faults.coldReads = false;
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
