/**
 * Operations in which every replica shuts down gracefully. No request to a ready replica may fail.
 */

import type { Pod } from "../pod.ts";
import type { Service } from "../service.ts";
import { DNS_AGE_MS_MAX } from "../system/dns.ts";

export const REPLICAS_MAX = 30;

function terminate({ world: { dice } }: Service, pods: readonly Pod[]): Promise<unknown> {
  const drainMs = dice.pick([0, 0, 0, 100, 100, 600, 600, 4000]);
  return Promise.all(pods.map((pod) => pod.terminate(dice.between(0, drainMs))));
}

/** How many pods may be stopped before their successors start. */
function unavailableMax({ world, shape, pods, config }: Service): number {
  if (shape.hasVolumes) return pods.length;
  if (pods.length === 1) world.avoid("last-copy-stopped");
  // Stale DNS hides the listed peers' new addresses from the members.
  const mayFound = shape.discovery === "peers" && config.bootstrap !== false && world.dns.ageMs > 0 && pods.length > shape.founders;
  if (mayFound) world.avoid("isolated-founders");
  return (mayFound ? shape.founders : pods.length) - 1;
}

async function recreate(service: Service, pods: readonly Pod[]): Promise<void> {
  await Promise.all(
    pods.map(async (pod) => {
      await terminate(service, [pod]);
      await service.launch([service.create({ ordinal: pod.ordinal })]);
    }),
  );
}

/**
 * Replaces the pods in batches. With a surge, the next batch starts while the previous one drains.
 */
export async function rollingUpdate(service: Service, pods: readonly Pod[] = service.pods): Promise<void> {
  const { dice } = service.world;
  const size = Math.ceil(pods.length * dice.pick([0.25, 0.25, 0.5, 1]));
  const stopsFirst = service.hasStableNames || dice.percent(20) ? Math.min(size, unavailableMax(service)) : 0;
  const old = service.hasStableNames ? [...pods].reverse() : dice.shuffled(pods);
  if (stopsFirst > 0) {
    while (old.length > 0) await recreate(service, old.splice(0, stopsFirst));
  } else if (service.hasStableNames) {
    // The only replica has no volume, so a second one holds the data meanwhile.
    await scaleTo(service, 2);
    await recreate(service, old);
    await scaleTo(service, 1);
  } else {
    const draining: Promise<unknown>[] = [];
    while (old.length > 0) {
      const batch = old.splice(0, size);
      await service.launch(service.createMany(batch.length));
      draining.push(terminate(service, batch));
    }
    await Promise.all(draining);
  }
}

/** A full set of new replicas joins, and then as many close together. */
export async function blueGreen(service: Service): Promise<void> {
  const old = service.pods;
  const fresh = service.createMany(old.length);
  await service.launch(fresh);
  await terminate(service, service.hasStableNames ? fresh : old);
}

/** New replicas are stopped at any point of their start. */
export async function rollback(service: Service): Promise<void> {
  const { world } = service;
  const fresh = service.createMany(world.dice.between(1, 3)).map((pod) => pod.start());
  await world.sleep(world.dice.below(world.dice.pick([300, 1000, 2500])));
  await terminate(service, fresh);
}

export async function scaleTo(service: Service, count: number): Promise<void> {
  const { pods, world } = service;
  world.trace(service.name, `== scales to ${count}`);
  const surplus = (service.hasStableNames ? pods : world.dice.shuffled(pods)).slice(count).reverse();
  if (count > pods.length) await service.launch(service.createMany(count - pods.length));
  else if (world.dice.percent(70)) await terminate(service, surplus);
  else for (const pod of surplus) await terminate(service, [pod]);
}

/** Large services are rare, because their cost grows with the square of their size. */
export function scale(service: Service): Promise<void> {
  const { dice } = service.world;
  const usual = [1, 2, 2, 3, 3, 3, 3, 3, 4, 5, 5, 7].filter((count) => count !== service.pods.length);
  return scaleTo(service, dice.pick(dice.percent(4) ? [8, 9, 12, 12, 20, REPLICAS_MAX] : usual));
}

/** Most replicas close while no name resolves. Their established connections still work. */
export async function dnsOutage(service: Service): Promise<void> {
  const { world, pods } = service;
  await world.sleep(DNS_AGE_MS_MAX + 3000);
  world.dns.isDown = true;
  await scaleTo(service, 1);
  world.dns.isDown = false;
  await scaleTo(service, Math.min(pods.length, 3));
}

/** A node is drained. Often it has the leader. */
export function evict(service: Service): Promise<void> {
  return rollingUpdate(service, victimsIn(service, service.world.dice.between(1, 2)));
}

/** All replicas stop, and return on their volumes with each other's addresses. */
export async function stopAll(service: Service): Promise<void> {
  const { world, pods } = service;
  if (world.dice.percent(70)) await terminate(service, pods);
  else for (const pod of world.dice.shuffled(pods)) await terminate(service, [pod]);
  await world.sleep(world.dice.pick([0, 2000, 60_000]));
  await service.launch(withSwappedAddresses(service, pods));
}

/** Creates the successors of deleted pods. */
export function withSwappedAddresses(service: Service, pods: readonly Pod[]): Pod[] {
  const { dice } = service.world;
  const addresses = dice.shuffled(pods).map(({ address }) => (dice.percent(80) ? address : undefined));
  return pods.map(({ ordinal }, at) => service.create({ ordinal, address: addresses[at] }));
}

/** Random pods, with a preference for the leader. */
export function victimsIn({ world: { dice }, pods, leader }: Service, count: number): Pod[] {
  const first = leader !== undefined && dice.percent(40) ? [leader] : [];
  return [...new Set([...first, ...dice.shuffled(pods)])].slice(0, count);
}
