/** Faults that put a member's identity in doubt without costing it any data. */
import { silentLogger } from "../../../src/base/logger.ts";
import { Dice, seedFor } from "./dice.ts";
import { DATA, type Machine } from "./machine.ts";
import type { PlanOptions, Target } from "./plan.ts";
import { isDrawn } from "./swarm.ts";
import type { World } from "./world.ts";

const KINDS = ["clone", "lose-identity"] as const;

/**
 * - `clone`: a copy of the machine starts while the original runs. It must stop as a duplicate. A
 *   copy that takes over after the original has ended is the `roll-back` fault.
 * - `lose-identity`: the member restarts without its identity file, and so without a history
 *   identity, as after an upgrade from a release that had none.
 */
export interface IdentityFault {
  readonly kind: (typeof KINDS)[number];
  readonly at: number;
  readonly target: Target;
}

/** For a start on a healthy disk, and the detection. */
const CLONE_STOPS_WITHIN_MS = 30_000;

export function makeIdentityFaults(seed: number, durationMs: number, options: PlanOptions): IdentityFault[] {
  const faults: IdentityFault[] = [];
  for (const [number, kind] of KINDS.entries()) {
    const dice = new Dice(seedFor(seed, 91 + number));
    if (!isDrawn(kind, dice, options)) continue;
    for (let at = dice.between(1500, 15_000); at < durationMs; at += dice.between(5000, 30_000)) {
      faults.push({ kind, at, target: dice.pick(["leader", "follower", kind === "clone" ? "any" : "all"]) });
    }
  }
  return faults;
}

export async function confuseIdentity(world: World, machine: Machine, { kind }: IdentityFault): Promise<void> {
  if (machine.life?.ready !== true || machine.damaged || machine.diskFaults > 0) return;
  world.count(kind);
  if (kind === "clone") return runClone(world, machine);
  world.kill(machine, "kill");
  world.trace(machine.name, "loses its identity file");
  machine.identitiesLost += 1;
  await machine.removeTree(`${DATA}/member/identity`);
  world.startIn(machine, 100);
}

async function runClone(world: World, original: Machine): Promise<void> {
  const { memberId } = original;
  const clone = original.clone();
  world.trace(original.name, "is cloned");
  const isOriginalAttached = (): boolean => memberId !== undefined && world.network.reach(memberId, memberId) !== undefined;
  let end: string | undefined;
  const starting = clone.start({
    transport(clock) {
      const transport = world.network.transport({ clock });
      const start = transport.start.bind(transport);
      // Without the original the clone would get its address. The run models that as a rollback.
      transport.start = (handlers) => (isOriginalAttached() ? start(handlers) : Promise.reject(new OriginalGoneError()));
      return transport;
    },
    fetchMembers: async () => undefined,
    observer: {},
    logger: silentLogger,
    onIdentity: () => undefined,
  });
  starting
    .then((life) => life.server?.failed)
    .then(
      (error) => {
        end = error?.failure === "duplicate" ? "" : `ends with: ${error?.message}`;
      },
      (error: unknown) => {
        end = error instanceof OriginalGoneError ? "" : `does not start: ${String(error)}`;
      },
    );
  await world.until(() => end !== undefined, CLONE_STOPS_WITHIN_MS);
  clone.kill("kill");
  if (end !== "") world.violate("O3", `a clone of ${original.name} ${end ?? "keeps running"}`);
}

class OriginalGoneError extends Error {}
