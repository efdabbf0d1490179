/**
 * A disk that becomes full while a copy of the state is under way on its machine: one of another
 * member that comes in and is stored, or one that goes out, as a state or a backup, and must need
 * no room. Either the copy alone finds none, and then nothing else may happen to the member, or
 * from then on nothing can be written.
 */
import { DiskError } from "../../support/model-disk.ts";
import { Dice, seedFor } from "./dice.ts";
import type { PlanOptions, Target } from "./plan.ts";

export interface CopyFault {
  readonly kind: "copy-fills-disk";
  /** From then on copies count. */
  readonly at: number;
  /** So long the disk stays full from the moment that it is. */
  readonly forMs: number;
  readonly target: Target;
  /** Of copies. */
  readonly roomBytes: number;
  /** Nothing else finds room either. */
  readonly everything: boolean;
}

/** Out of dice of their own, so that a seed keeps all else that it has decided so far. */
export function makeCopyFaults(seed: number, durationMs: number, { faults: wanted }: PlanOptions): CopyFault[] {
  const dice = new Dice(seedFor(seed, 31));
  const faults: CopyFault[] = [];
  if (wanted === undefined ? dice.percent(50) : !wanted.includes("copy-fills-disk")) return faults;
  const everyMs = dice.pick([1000, 5000, 15_000]);
  for (let at = dice.between(0, everyMs); at < durationMs; at += dice.between(everyMs >> 1, everyMs * 2)) {
    faults.push({
      kind: "copy-fills-disk",
      at,
      forMs: dice.pick([1000, 5000, 15_000]),
      target: dice.pick(["leader", "follower", "any", "all"]),
      roomBytes: dice.between(0, dice.pick([1, 1000, 10_000])),
      everything: dice.percent(30),
    });
  }
  return faults;
}

interface Limit {
  leftBytes: number;
  /** Called once, when there is no room any more. */
  readonly onFull: () => void;
}

export class CopyRoom {
  #limit: Limit | undefined;

  limit(roomBytes: number, onFull: () => void): void {
    this.#limit = { leftBytes: roomBytes, onFull };
  }

  free(): void {
    this.#limit = undefined;
  }

  /** A part of a copy goes out. */
  sent(bytes: number): void {
    const limit = this.#limit;
    if (limit === undefined) return;
    const hadRoom = limit.leftBytes >= 0;
    limit.leftBytes -= bytes;
    if (hadRoom && limit.leftBytes < 0) limit.onFull();
  }

  /** A part of a copy is stored. Throws what the disk says when there is no room. */
  take(bytes: number): void {
    this.sent(bytes);
    if (this.#limit !== undefined && this.#limit.leftBytes < 0) throw new DiskError("ENOSPC", "a store that is being received");
  }
}
