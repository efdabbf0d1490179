/** A second service with persistent volumes and `ephemeral: false`, which leaves on scale-down. */
import type { Service } from "../service.ts";
import { crashLoop, loseVolumes, reschedule } from "./faults.ts";
import { scaleTo } from "./graceful.ts";
import { secondService } from "./identity.ts";

/** Longer than autopilot waits before it removes a member. */
const ABSENCE_MS = 45_000;

export async function keptVoters(main: Service): Promise<void> {
  const { world } = main;
  const { dice } = world;
  let isScalingDown = false;
  const service = secondService(main, { options: { ephemeral: false, leaveOnClose: () => isScalingDown } });
  const size = dice.pick([3, 3, 5]);
  const votersOf = (): number[] => service.pods.flatMap(({ replica }) => replica?.server.state.confState.voters.length ?? []);
  const untilVoters = (count: number): Promise<void> =>
    world.until(
      () => votersOf().every((voters) => voters === count),
      () => `the replicas count ${votersOf()} voters instead of ${count}`,
    );
  const requireVoters = (when: string): void => {
    if (votersOf().some((voters) => voters < size)) world.violate("D16", `${when}, the ${size} voters have shrunk to ${votersOf()}`);
  };
  await service.launch(await service.prepare(3));
  await scaleTo(service, size);
  await untilVoters(size);

  const stopped = dice.shuffled(service.pods);
  await service.disturb(async () => {
    for (const pod of stopped) {
      await pod.terminate(0);
      await world.sleep(dice.pick([0, 1500, 1500, ABSENCE_MS]));
      requireVoters(`after ${pod.name} has closed`);
    }
    // The first to stop are the least likely to have a vote.
    await service.launch(stopped.splice(0, (size + 1) / 2).map(({ ordinal }) => service.create({ ordinal })));
  });
  await world.sleep(dice.pick([0, ABSENCE_MS]));
  requireVoters("with a majority running");
  await service.launch(stopped.map(({ ordinal }) => service.create({ ordinal })));

  await dice.pick([crashLoop, loseVolumes, reschedule])(service);
  requireVoters("after a fault");
  await service.untilFaultTolerant();

  const remaining = dice.pick([1, size - 2]);
  isScalingDown = true;
  await scaleTo(service, remaining);
  await untilVoters(remaining);
  await service.verify();
  service.delete();
}
