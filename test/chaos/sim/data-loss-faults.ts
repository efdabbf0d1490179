/**
 * Faults that replace a member's data with less, older or unrelated data. Most are an operator's
 * mistakes, so the member must heal or stop with advice: see recovery.ts for the checks.
 */
import * as api from "../../../src/api/index.ts";
import { concatBytes } from "../../../src/base/bytes/bytes.ts";
import { memberIdOf } from "../../../src/server/config/ids.ts";
import { Dice, seedFor } from "./dice.ts";
import { CLUSTER_TOKEN, LOG, type Machine, type MachineImage } from "./machine.ts";
import { durableLog, durableOrigin } from "./oracle.ts";
import type { OperatorAction, PlanOptions, Target } from "./plan.ts";
import { hangDisk } from "./stall-faults.ts";
import { isDrawn } from "./swarm.ts";
import type { World } from "./world.ts";

const KINDS = ["lose-log", "wipe", "roll-back", "restore"] as const;

/**
 * - `lose-log`: the log directory is deleted. The disk then hangs for `forMs`, which keeps the
 *   member in quarantine while the operator changes the membership.
 * - `wipe`: the data directory is deleted, and the member starts with the flags it had before.
 * - `roll-back`: the disk is copied, and the copy replaces it `forMs` later.
 * - `restore`: a backup is taken, and restored on this member alone `forMs` later.
 */
export interface DataLossFault {
  readonly kind: (typeof KINDS)[number];
  readonly at: number;
  readonly forMs: number;
  readonly target: Target;
  readonly downMs: number;
}

/** A peer counts as healthy after 5 s of connection, so an earlier change is rejected anyway. */
const CHANGE_AFTER_MS = 6500;
const BACKUP_MS = 8000;

export function makeDataLossFaults(seed: number, durationMs: number, options: PlanOptions): DataLossFault[] {
  const faults: DataLossFault[] = [];
  for (const [number, kind] of KINDS.entries()) {
    const dice = new Dice(seedFor(seed, 51 + number));
    if (!isDrawn(kind, dice, options)) continue;
    const everyMs = dice.pick([4000, 10_000, 20_000]);
    for (let at = dice.between(1500, everyMs); at < durationMs; at += dice.between(everyMs >> 1, everyMs * 2)) {
      faults.push({
        kind,
        at,
        forMs: dice.pick(kind === "lose-log" ? [0, 10_000, 10_000] : [100, 1500, 6000]),
        target: dice.weighted({ leader: 35, follower: 65 }),
        downMs: dice.pick([0, 300, 1000]),
      });
    }
  }
  return faults;
}

/** One membership change in each long quarantine. */
export function changesWhileHealing(seed: number, faults: readonly DataLossFault[]): OperatorAction[] {
  const dice = new Dice(seedFor(seed, 55));
  return faults
    .filter(({ kind, forMs }) => kind === "lose-log" && forMs > CHANGE_AFTER_MS)
    .map((fault): OperatorAction => {
      const at = fault.at + fault.downMs + CHANGE_AFTER_MS;
      const kind = dice.weighted({ remove: 60, add: 25, promote: 15 });
      if (kind === "remove") return { kind, at, target: dice.pick(["leader", "any"]) };
      return kind === "add" ? { kind, at, learner: dice.percent(40), startMs: dice.pick([0, 8000]) } : { kind, at };
    });
}

/** Resolves to false if the cluster could not tolerate the loss at that moment. */
export async function loseData(world: World, machine: Machine, fault: DataLossFault, dice: Dice): Promise<boolean> {
  if (!mayLoseData(world, machine)) return false;
  const done = await replaceData(world, machine, fault, dice);
  if (done) world.startIn(machine, fault.downMs);
  return done;
}

function replaceData(world: World, machine: Machine, fault: DataLossFault, dice: Dice): Promise<boolean> {
  switch (fault.kind) {
    case "lose-log":
      return loseLog(world, machine, fault);
    case "wipe":
      return wipe(world, machine);
    case "roll-back":
      return rollBack(world, machine, fault);
    case "restore":
      return restore(world, machine, fault, dice);
    default:
      return fault.kind satisfies never;
  }
}

function mayLoseData(world: World, machine: Machine): boolean {
  return machine.life?.ready === true && !machine.damaged && machine.diskFaults === 0 && world.mayDamage(machine);
}

async function loseLog(world: World, machine: Machine, { downMs, forMs }: DataLossFault): Promise<boolean> {
  world.kill(machine, "kill");
  world.trace(machine.name, "loses its log");
  await machine.removeTree(LOG);
  world.recovery.lost(machine, "lose-log");
  if (forMs === 0) return true;
  const hang = (isQuarantined: boolean): boolean => isQuarantined && !world.calm && hangDisk(world, machine, forMs);
  void world.until(() => machine.isQuarantined, downMs + 2000, 2).then(hang);
  return true;
}

async function wipe(world: World, machine: Machine): Promise<boolean> {
  const id = machine.memberId;
  // The only record that a member has ever run is the name that it publishes through the log.
  const knowsIt = ({ server }: Machine): boolean => id !== undefined && server?.state.membership.get(id)?.name === machine.name;
  if (!world.oracle.conf.voters.every((voter) => knowsIt(world.byMember.get(voter) ?? machine))) return false;
  world.kill(machine, "kill");
  world.trace(machine.name, "is wiped");
  await machine.wipe();
  world.recovery.lost(machine, "wipe");
  if (machine.initialState === "existing") world.refreshInitialCluster(machine);
  else if (world.plan.joinFounders === undefined) markIfOnlyFounder(world, machine);
  return true;
}

/** If no member reaches it while it listens, it leads until the cluster's leader does. */
function markIfOnlyFounder(world: World, machine: Machine): void {
  if (world.founders > 1) return;
  machine.isOutsider = true;
  machine.listensBeforeFounding = true;
}

async function rollBack(world: World, machine: Machine, { forMs }: DataLossFault): Promise<boolean> {
  const { memberId } = machine;
  const image = machine.takeImage();
  await world.sleep(forMs);
  if (machine.memberId !== memberId || !mayLoseData(world, machine)) return false;
  await revert(world, machine, image, `${forMs} ms ago`);
  return true;
}

export async function revert(world: World, machine: Machine, image: MachineImage, when: string): Promise<void> {
  world.kill(machine, "kill");
  world.trace(machine.name, `is rolled back to ${when}`);
  const former = await durableLog(machine);
  const formerOrigin = await durableOrigin(machine);
  machine.revertTo(image);
  world.recovery.rolledBackOrigin(machine, formerOrigin, await durableOrigin(machine));
  world.recovery.lost(machine, "roll-back", former);
}

async function restore(world: World, machine: Machine, { forMs }: DataLossFault, dice: Dice): Promise<boolean> {
  const backup = await world.call(dice, machine, BACKUP_MS, async (services, context) => {
    const parts: Uint8Array[] = [];
    for await (const { blob } of services.maintenance.snapshot(api.SnapshotRequest.create({}), context)) parts.push(blob.slice());
    return concatBytes(parts);
  });
  await world.sleep(forMs);
  // Only a founder's flags lead to the ids of the running cluster. Other ids are rejected anyway.
  const keepsIds = machine.initialState === "new" && machine.memberId === memberIdOf([machine.url], CLUSTER_TOKEN);
  if (!backup.ok || !keepsIds || !mayLoseData(world, machine)) return false;
  world.kill(machine, "kill");
  world.trace(machine.name, `is restored from a backup that is ${forMs} ms old`);
  await machine.wipe();
  await machine.restore(backup.value);
  world.recovery.lost(machine, "restore");
  markIfOnlyFounder(world, machine);
  return true;
}
