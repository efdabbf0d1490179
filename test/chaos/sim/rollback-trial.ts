/**
 * Rolls back a voter that acknowledged writes while others were down, and starts all of them
 * together. They are a majority without those writes, but the leader that committed them runs and
 * responds all the time. So nothing may be lost, and no rollback excuses a violation.
 */
import { revert } from "./data-loss-faults.ts";
import { Dice } from "./dice.ts";
import type { Machine } from "./machine.ts";
import type { Trial } from "./trial-plan.ts";
import type { World } from "./world.ts";

/** In election timeouts: the leader has stepped down, and no longer knows what was acknowledged. */
const DOWN = 4;

/** `write` writes through that member, and resolves to whether it succeeded. */
export async function runRollbackTrial(
  world: World,
  trial: Trial,
  voters: readonly Machine[],
  write: (machine: Machine) => Promise<boolean>,
): Promise<void> {
  const dice = new Dice(trial.seed);
  const { leader } = world;
  const [victim, ...others] = dice.shuffled(voters.filter((machine) => machine !== leader));
  if (leader === undefined || victim === undefined || voters.length % 2 === 0 || voters.some(({ damaged }) => damaged)) return;
  const absent = others.slice(0, voters.length >> 1);
  const image = victim.takeImage();
  for (const machine of absent) world.kill(machine, "kill");
  const isWritten = await write(leader);
  const downMs = DOWN * world.plan.settings.electionMs;
  if (isWritten) {
    world.count(`trial ${trial.kind}`);
    world.recovery.withdrawExcuses();
    await revert(world, victim, image, "the start of the trial");
    world.startIn(victim, downMs + dice.between(0, 50));
  }
  for (const machine of absent) world.startIn(machine, downMs + dice.between(0, 50));
  await world.sleep(2 * downMs);
}
