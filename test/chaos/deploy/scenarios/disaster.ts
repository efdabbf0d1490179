/**
 * A service with a backup loses all machines, several times, while its bucket fails and its clocks
 * jump. It is only ever redeployed with the same configuration, after `recover URL`.
 */

import type { EtcdClient } from "../../../../src/client/index.ts";
import { FaultyBucket } from "../../sim/faulty-bucket.ts";
import { recoverAtUrl } from "../operator.ts";
import type { Pod } from "../pod.ts";
import type { Service } from "../service.ts";
import { DEATHS } from "./faults.ts";
import { secondService } from "./identity.ts";

const DAY_MS = 86_400_000;
/** The uploader checks its chain once a minute. */
const CHECKED_MS = 75_000;

export async function totalLoss(main: Service): Promise<void> {
  const { dice } = main.world;
  const options = {
    backupUrl: "s3://backup",
    backupRetention: dice.pick([5000, DAY_MS]),
    backupSnapshotInterval: dice.pick([2000, DAY_MS]),
  } as const;
  const disaster = new Disaster(secondService(main, { hasVolumes: false, options }));
  await disaster.deploy(await disaster.service.prepare(3));
  for (let left = dice.between(1, 3); left > 0; left--) {
    await disaster.operate();
    await disaster.destroy();
    await disaster.deploy(disaster.service.createMany(3));
  }
  disaster.service.delete();
}

class Disaster {
  readonly service: Service;
  readonly #bucket: FaultyBucket;
  #isCalm = true;
  /** The acknowledged puts, each of a new key, with their revisions. */
  readonly #written = new Map<string, number>();
  #revision = 0;
  #mayHavePledged = false;
  /** The newest revision that the uploader has reported as restorable. */
  #promised = 0;

  constructor(service: Service) {
    const { world } = service;
    this.service = service;
    this.#bucket = new FaultyBucket(world, world.dice, world.dice.pick([0, 3, 10]), () => this.#isCalm);
    world.bucket = this.#bucket;
  }

  async deploy(pods: readonly Pod[]): Promise<void> {
    const { service } = this;
    const { world } = service;
    const { dice } = world;
    const start = (pod: Pod): Pod => Object.assign(pod, { servesUsers: false }).start();
    pods.forEach(start);
    this.#mayHavePledged = false;
    for (let kills = this.#promised === 0 ? 0 : dice.below(3); kills > 0; kills--) await this.#killDuringRestore(start);
    this.#isCalm = true;
    await service.untilReady();
    if (new Set(service.pods.map(({ replica }) => replica?.clusterId)).size > 1)
      world.violate("D1", "the restore has founded two clusters");
    await service.untilFaultTolerant();
    await this.#call(async (client) => {
      const { kvs, revision } = await client.range("", { prefix: true });
      if (revision <= this.#revision) world.violate("D12", `the revision is ${revision} after ${this.#revision}`);
      for (const [key, written] of this.#written) {
        if (kvs.some((kv) => kv.key === key && kv.modRevision === written)) continue;
        if (written <= this.#promised)
          world.violate("D12", `revision ${written} is lost, but ${this.#promised} was reported as restorable`);
        this.#written.delete(key);
      }
    });
  }

  async #killDuringRestore(start: (pod: Pod) => Pod): Promise<void> {
    const { service } = this;
    const { world } = service;
    const { dice } = world;
    const founder = (): Pod | undefined => service.pods.find((pod) => pod.describe().includes("the backup at"));
    const { snapshotReads: reads } = this.#bucket;
    const endMs = world.now + dice.pick([3000, 30_000]);
    await world.until(
      () => this.#bucket.snapshotReads > reads || world.now > endMs,
      () => "time stands still",
    );
    // A founder that has not read the snapshot has no pledges, so it may lose its disk too.
    this.#mayHavePledged ||= this.#bucket.snapshotReads > reads;
    const isWaiting = !this.#mayHavePledged;
    const pod = founder() ?? dice.pick(service.pods);
    if (!isWaiting) await world.sleep(dice.below(600));
    pod.kill(dice.pick(DEATHS));
    if (isWaiting) pod.delete();
    start(isWaiting ? service.create() : pod);
  }

  async operate(): Promise<void> {
    const { world } = this.service;
    const { dice } = world;
    await this.#write(2);
    // Otherwise the first cluster could be lost without any complete snapshot.
    if (this.#promised === 0) await this.#untilArchived();
    this.#isCalm = false;
    const container = dice.percent(50) ? this.service.leader?.container : undefined;
    const jumpMs = dice.pick([30, -30]) * DAY_MS;
    container?.machineClock.jumpWall(jumpMs);
    await this.#write(dice.between(1, 8));
    container?.machineClock.jumpWall(-jumpMs);
    await this.#write(dice.below(20));
    if (dice.percent(25)) await this.#loseObject();
  }

  async destroy(): Promise<void> {
    const { world, pods, config } = this.service;
    for (const pod of pods) pod.delete(world.dice.pick(DEATHS));
    const wasCalm = this.#isCalm;
    this.#isCalm = true;
    await recoverAtUrl(world, config.backupUrl ?? "");
    this.#isCalm = wasCalm;
  }

  async #loseObject(): Promise<void> {
    const { world } = this.service;
    this.#isCalm = true;
    await this.#untilArchived();
    const recent = [...this.#bucket.objects.keys()].filter((path) => /\.(changes|snapshot)$/.test(path)).slice(-4);
    this.#bucket.objects.delete(world.dice.pick(recent));
    await this.#write(world.dice.below(3));
    await world.sleep(CHECKED_MS);
    this.#readPromise();
  }

  #untilArchived(): Promise<void> {
    return this.service.world.until(
      () => this.#readPromise() >= this.#revision,
      () => "the backup does not catch up",
    );
  }

  #readPromise(): number {
    const status = this.service.leader?.replica?.server.backupStatus;
    if (status?.uploading === true) this.#promised = Math.max(this.#promised, status.archivedRevision);
    return this.#promised;
  }

  async #write(count: number): Promise<void> {
    const { world } = this.service;
    for (let left = count; left > 0; left--) {
      const key = `key-${world.count("puts before a disaster")}`;
      await this.#call(async (client) => {
        this.#revision = (await client.put(key, "")).revision;
        this.#written.set(key, this.#revision);
      });
      await world.sleep(world.dice.below(800));
      this.#readPromise();
    }
  }

  async #call(work: (client: EtcdClient) => Promise<void>): Promise<void> {
    const { world, pods } = this.service;
    const pod = world.dice.pick(pods);
    await pod.run(() => work(pod.replica?.client as EtcdClient));
  }
}
