/**
 * Wipes a majority of the voters and starts them again with their old flags. The original cluster
 * has lost its quorum, so no progress is demanded. The wiped members may found a second cluster
 * with the same ids, and the two must then stay apart (H1 and O1 in recovery.ts).
 */
import * as api from "../../../src/api/index.ts";
import { Dice } from "./dice.ts";
import type { Machine } from "./machine.ts";
import { bytesOf } from "./model.ts";
import type { Trial } from "./trial-plan.ts";
import type { World } from "./world.ts";

/** In election timeouts. */
const APART = 12;
const TOGETHER = 20;

export async function runForkTrial(world: World, trial: Trial, voters: readonly Machine[]): Promise<void> {
  const dice = new Dice(trial.seed);
  const wiped = dice.shuffled(voters).slice(0, (voters.length >> 1) + 1);
  const survivors = world.machines.filter((machine) => !wiped.includes(machine));
  if (voters.length < 3) return;
  world.count(`trial ${trial.kind}`);
  world.steadyUntil = world.now;
  // A survivor that responds at startup keeps the wiped members from founding anything.
  const areApart = dice.percent(80);
  world.trace("world", `trial: ${wiped.map(({ name }) => name).join(" ")} are wiped${areApart ? ", and cut off from the others" : ""}`);
  for (const machine of wiped) world.kill(machine, "kill");
  for (const machine of wiped) {
    await machine.wipe();
    machine.isOutsider = true;
    world.recovery.lost(machine, "wipe");
    world.startIn(machine, dice.between(100, 500));
    for (const { index } of areApart ? survivors : []) {
      world.links.block(machine.index, index, true);
      world.links.block(index, machine.index, true);
    }
  }
  // The logs match by index and term only where the second is about as long as the first.
  const writes = dice.pick([1, 1, Math.ceil(Math.min(world.log.length, 600) / APART)]);
  await writeFor(world, wiped, APART, writes, dice);
  world.links.calmDown();
  await writeFor(world, wiped, TOGETHER, 1, dice);
}

/** These writes are not recorded: the model follows the original history only. */
async function writeFor(world: World, machines: readonly Machine[], timeouts: number, writes: number, dice: Dice): Promise<void> {
  const { electionMs } = world.plan.settings;
  const request = api.PutRequest.create({ key: bytesOf("second history") });
  for (let round = 0; round < timeouts; round++) {
    const leader = machines.find((machine) => machine.server?.isLeader === true && world.recovery.hasOwnHistory(machine));
    for (let i = 0; leader !== undefined && i < writes; i++) {
      void world.call(dice, leader, electionMs, (services, context) => services.kv.put(request, context));
    }
    await world.sleep(electionMs);
  }
}
