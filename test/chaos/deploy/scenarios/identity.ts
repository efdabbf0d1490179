/**
 * Sequences that invite a replica to join the wrong cluster, found a second one or discard its data.
 * Those that need a young cluster run in a second service on the same network.
 */

import { restoreBackup } from "../../../../src/add-ons/offline/restore.ts";
import { startEtcd } from "../../../../src/embed/start-etcd.ts";
import { DATA, LOG } from "../../sim/machine.ts";
import type { Pod } from "../pod.ts";
import { Service, type Shape } from "../service.ts";
import { crashRepeatedly, DEATHS, dispensable } from "./faults.ts";
import { rollingUpdate, scaleTo } from "./graceful.ts";

export function secondService({ world }: Service, shape: Partial<Shape> = {}): Service {
  const { dice } = world;
  const name = `other${world.deploy.number}`;
  const options = dice.percent(50) ? { initialClusterToken: name } : {};
  return new Service(world, name, { discovery: dice.pick(["dns", "peers"]), hasVolumes: true, founders: 3, options, ...shape });
}

/** Another service inherits a dead replica's address. Both then update, and trade addresses. */
export async function neighbour(service: Service): Promise<void> {
  const { world } = service;
  const other = secondService(service, { hasVolumes: world.dice.percent(50) });
  const dead = dispensable(service, 1);
  world.network.reusePercent = 100;
  await service.disturb(async () => {
    for (const pod of dead) pod.delete(world.dice.pick(DEATHS));
    const withdraw = world.dns.publish(other.name, world.dice.pick(service.pods).address);
    world.scheduler.after(world.dice.pick([0, 0, 3000]), withdraw);
    await other.launch(other.createMany(3));
    await service.launch(service.createMany(dead.length));
  });
  await Promise.all([rollingUpdate(service), rollingUpdate(other)]);
  await other.verify();
  other.delete();
}

/** Three new replicas find only each other in DNS. The last one may start much later. */
export async function partialDns(service: Service): Promise<void> {
  const { world, pods } = service;
  const fresh = service.createMany(3);
  const isIsolated = service.config.bootstrap === false;
  if (!isIsolated) {
    world.avoid("isolated-founders");
    world.dns.ageMs = 0;
  }
  for (const pod of fresh) {
    pod.visibleAddresses = fresh.map(({ address }) => address);
    pod.partition = isIsolated ? 1 : 0;
    if (pod === fresh.at(-1)) await world.sleep(world.dice.pick([0, 0, 14_000]));
    pod.start();
  }
  await world.sleep(4000);
  for (const pod of fresh) Object.assign(pod, { visibleAddresses: undefined, partition: 0 });
  await service.verify();
  await scaleTo(service, pods.length);
}

/** New replicas have seen the cluster, and are then cut off from it and restarted. */
export async function forgottenCluster(service: Service): Promise<void> {
  const { world, pods } = service;
  world.dns.ageMs = 0;
  const fresh = service.createMany(3);
  const isolate = (pod: Pod): Pod => Object.assign(pod, { visibleAddresses: fresh.map(({ address }) => address), partition: 1 });
  await service.disturb(async () => {
    // Without a quorum the cluster responds, but admits no replica.
    for (const pod of pods) pod.kill("kill");
    pods[0]?.start();
    for (const pod of fresh) pod.start();
    await world.sleep(3000);
    for (const pod of fresh) isolate(pod).kill(world.dice.pick(DEATHS));
    for (const pod of [...fresh, ...pods.slice(1)]) pod.start();
    await world.sleep(5000);
    for (const pod of fresh) Object.assign(pod, { visibleAddresses: undefined, partition: 0 });
  });
  await scaleTo(service, pods.length);
}

/** A first deployment in which replicas crash. With DNS it may be larger than `bootstrapExpect`. */
export async function founding(service: Service): Promise<void> {
  const { dice } = service.world;
  const other = secondService(service, dice.percent(50) ? { options: { ephemeral: false } } : {});
  service.world.avoid("founder-lost-while-founding");
  const start = async (pod: Pod): Promise<void> => {
    await service.world.sleep(dice.below(500));
    pod.start();
    await service.world.sleep(dice.between(1000, 2500));
    if (dice.percent(60)) await crashRepeatedly(other, pod);
  };
  const pods = [...(await other.prepare(3)), ...other.createMany(dice.below(3))];
  await other.disturb(() => Promise.all(pods.map(start)));
  other.delete();
}

/** A cluster grows from one replica, which then loses its volume. */
export async function wipedFounder(service: Service): Promise<void> {
  const { discovery } = service.shape;
  // A replica rejects a list of peers that has only one other replica.
  const other = secondService(service, { discovery, founders: discovery === "dns" ? 1 : 2 });
  service.world.dns.ageMs = 0;
  const founder = other.create();
  await other.launch([founder, ...other.createMany(other.shape.founders - 1)]);
  await scaleTo(other, 3);
  await other.untilFaultTolerant();
  await other.disturb(async () => {
    founder.delete(service.world.dice.pick(DEATHS));
    other.destroyVolume(founder);
    await other.launch([other.create()]);
  });
  other.delete();
}

/** Each replica gets its own restore of one backup. */
export async function restoreEach(service: Service): Promise<void> {
  const other = secondService(service);
  const pods = other.createMany(3);
  const chunks: Uint8Array[] = [];
  await other.world.runTool(pods[0] as Pod, async () => {
    await using source = await startEtcd({ dataDir: "/source", listenPeerUrls: [], listenClientUrls: [] });
    await source.ready;
    const [key, value] = ["app/restored", `${other.name}:backup`];
    const check = other.history.beginPut(key, value);
    check((await source.client.put(key, value)).revision);
    for await (const chunk of source.client.maintenance.snapshot()) chunks.push(chunk);
  });
  const backup = Buffer.concat(chunks);
  const urls = ["http://localhost:2380"];
  for (const pod of pods) {
    await other.world.runTool(pod, (container) =>
      restoreBackup({
        ...container.dependencies(),
        ...{ name: "default", dataDirectory: DATA, walDirectory: LOG, skipHashCheck: false, bumpRevision: 0, markCompacted: false },
        ...{ initialCluster: [{ name: "default", urls }], initialAdvertisePeerUrls: urls, initialClusterToken: "etcd-cluster" },
        source: { sizeBytes: backup.length, read: async (position, length) => backup.subarray(position, position + length) },
      }),
    );
  }
  await other.launch(pods);
  await other.verify();
  other.delete();
}

/**
 * An operator forces a new cluster on a replica that is only cut off. The majority may stop when it
 * meets that replica, but must have all its writes once the operator has undone the mistake.
 */
export async function forcedMinority(service: Service): Promise<void> {
  const { world } = service;
  const other = secondService(service);
  await other.launch(other.createMany(3));
  await other.untilFaultTolerant();
  const [forced, ...majority] = world.dice.shuffled(other.pods) as [Pod, ...Pod[]];
  const { name } = forced.replica ?? forced;
  other.isForked = true;
  await other.disturb(async () => {
    Object.assign(forced, { partition: 1, servesUsers: false });
    await forced.stop();
    await other.verify(majority);
    for (const pod of majority) pod.application?.takeRequest("put");
    await world.runTool(forced, async ({ logger }) => {
      await using member = await startEtcd({
        name,
        logger,
        dataDir: DATA,
        forceNewCluster: true,
        listenPeerUrls: [],
        listenClientUrls: [],
      });
      await member.ready;
      // Either history may be the longer one.
      for (let left = world.dice.pick([0, 200]); left > 0; left--) await member.client.put("forced", "");
    });
    await other.launch([forced]);
    forced.partition = 0;
    await world.sleep(10_000);
    forced.delete();
    other.destroyVolume(forced);
    await world.sleep(1000);
    await other.launch([...majority.filter((pod) => pod.container === undefined), other.create()]);
  });
  other.delete();
}
