/** Ungraceful events. Requests may fail, but the service must recover without an operator. */
import type { Pod } from "../pod.ts";
import type { Service } from "../service.ts";
import type { Death } from "../system/container.ts";
import { rollingUpdate, victimsIn, withSwappedAddresses } from "./graceful.ts";

export const DEATHS: readonly Death[] = ["kill", "power-loss"];
/** A replica without a quorum must say so within this time. */
const STATUS_MS = 10_000;

/** Kills and restarts a container a few times, often before it is ready. */
export async function crashRepeatedly({ world }: Service, pod: Pod): Promise<void> {
  const { dice } = world;
  for (let left = dice.between(1, 4); left > 0; left--) {
    await world.sleep(dice.below(dice.pick([50, 400, 2000])));
    pod.kill(dice.pick(DEATHS));
    await world.sleep(dice.below(dice.pick([100, 100, 3000])));
    pod.start();
  }
}

/** Any number of replicas crash, sometimes with one that is only joining. */
export function crashLoop(service: Service): Promise<void> {
  const { dice } = service.world;
  const victims = victimsIn(service, dice.pick([1, 1, 2, service.pods.length]));
  if (service.pods.length < 5 && dice.percent(30)) victims.push(service.create().start());
  return service.disturb(() => Promise.all(victims.map((pod) => crashRepeatedly(service, pod))));
}

/** One replica crashes while the others are replaced. */
export async function crashDuringUpdate(service: Service): Promise<void> {
  const [victim, ...others] = victimsIn(service, service.pods.length) as [Pod, ...Pod[]];
  const keepsData = service.shape.hasVolumes;
  if (!keepsData) service.world.avoid("loss-while-votes-move");
  // A replica that closes without a quorum cannot hand its vote over, so it counts as lost.
  const replaced = keepsData ? others : others.slice(0, 1).filter((pod) => service.survivesLossOf([pod]));
  await service.disturb(() => Promise.all([crashRepeatedly(service, victim), replaced.length > 0 && rollingUpdate(service, replaced)]));
}

/** Up to `count` pods whose data may be destroyed. */
export function dispensable(service: Service, count: number): Pod[] {
  const victims = victimsIn(service, count);
  if (!service.survivesLossOf(victims)) service.world.avoid("voter-majority-lost");
  while (victims.length > 0 && !service.survivesLossOf(victims)) victims.pop();
  return victims;
}

/** Machines die with their disks. Other replicas may move, and take the addresses of the dead. */
export function loseVolumes(service: Service): Promise<void> {
  const { world } = service;
  const { dice } = world;
  const lost = dispensable(service, dice.between(1, 2));
  const moved = service.shape.hasVolumes && dice.percent(40) ? victimsIn(service, 2).filter((pod) => !lost.includes(pod)) : [];
  return service.disturb(async () => {
    for (const pod of [...lost, ...moved]) pod.delete(dice.pick(DEATHS));
    for (const pod of lost) service.destroyVolume(pod);
    await world.sleep(dice.pick([0, 0, 1000, 5000]));
    await service.launch(withSwappedAddresses(service, [...lost, ...moved]));
  });
}

/** Replicas die and return on their volumes at other addresses, sometimes after their removal. */
export function reschedule(service: Service): Promise<void> {
  const { world } = service;
  const victims = victimsIn(service, world.dice.pick([1, 2, service.pods.length]));
  return service.disturb(async () => {
    for (const pod of victims) pod.delete(world.dice.pick(DEATHS));
    await world.sleep(world.dice.pick([0, 0, 0, 1000, 5000, 40_000]));
    await service.launch(withSwappedAddresses(service, victims));
  });
}

export function partition(service: Service): Promise<void> {
  const { world } = service;
  const cutOff = victimsIn(service, world.dice.between(1, 2));
  const isMinority = service.survivesLossOf(cutOff);
  const durationMs = world.dice.pick([500, 3000, 3000, STATUS_MS, STATUS_MS, 40_000]);
  return service.disturb(async () => {
    for (const pod of cutOff) pod.partition = 1;
    world.trace(service.name, `== ${cutOff.map(({ name }) => name)} cut off for ${durationMs} ms`);
    await world.sleep(durationMs);
    if (isMinority && durationMs >= STATUS_MS) {
      const silent = cutOff.find(({ replica }) => replica?.status !== "waiting" || replica.waitingFor === undefined);
      if (silent !== undefined) world.violate("D8", `after ${durationMs} ms without a quorum, ${silent.describe()}`);
      await service.verify(service.pods.filter((pod) => !cutOff.includes(pod)));
    }
    for (const pod of cutOff) pod.partition = 0;
  });
}
