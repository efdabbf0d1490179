/** A service of one machine with a backup, and the other stores that meet it at its URL. */
import type { EtcdClient } from "../../../src/client/index.ts";
import type { JoinConfig } from "../../../src/embed/start.ts";
import { FaultyBucket } from "../sim/faulty-bucket.ts";
import { RECORD } from "./backed-service.ts";
import { type CommandName, prints, runPrinted } from "./operator.ts";
import type { Pod, PodOptions } from "./pod.ts";
import type { Service } from "./service.ts";
import type { Container, Host } from "./system/container.ts";
import type { World } from "./world.ts";

/** Longer than the lease of the cluster record, and than a restore waits for absent replicas. */
export const WATCH_MS = 35_000;

export class MachineSite {
  readonly service: Service;
  readonly world: World;
  readonly bucket: FaultyBucket;
  readonly url: string;
  /** Production's. */
  readonly config: JoinConfig;
  /** The bucket rejects the keys of these hosts. */
  readonly revoked = new Set<Host>();
  /** Production's writes, all of which the backup has. */
  readonly #keys: string[] = [];

  constructor(service: Service) {
    const { world } = service;
    const { dice } = world;
    this.service = service;
    this.world = world;
    this.url = dice.pick(["s3://backup", "file:///backup"]);
    this.config = { backupUrl: this.url, service: "shop", secret: "production".repeat(4), ephemeral: dice.percent(50) };
    this.bucket = this.emptyBucket();
    this.bucket.onSwap = (path) => path === RECORD && dice.percent(30);
    this.bucket.fateFor = (life) => (this.revoked.has((life as Container).host) ? "denied" : undefined);
    world.bucket = this.bucket;
    service.program = () => [];
  }

  emptyBucket(): FaultyBucket {
    return new FaultyBucket(this.world, this.world.dice, 0, () => true);
  }

  create(options: Partial<PodOptions> = {}): Pod {
    return this.service.create(options);
  }

  /** With production's settings, apart from `changes`. */
  start(pod: Pod = this.create(), changes: JoinConfig = {}): Pod {
    this.service.config = { ...this.config, ...changes };
    return pod.start();
  }

  /** Waits until the backup has the write. */
  async write(pod: Pod): Promise<void> {
    const key = `key-${String(this.#keys.length).padStart(3, "0")}`;
    await this.call(pod, (client) => client.put(key, ""));
    this.#keys.push(key);
    await this.untilArchived(pod);
  }

  untilArchived({ name, replica }: Pod): Promise<void> {
    const server = replica?.server;
    return this.service.until(`the backup of ${name} lags`, () => server?.backupStatus?.archivedRevision === server?.store.revision);
  }

  /** The pod must not serve, and must print the command if there is one. */
  async expectWait(pod: Pod, check: string, what: string, command?: CommandName): Promise<void> {
    await this.world.sleep(WATCH_MS);
    if (pod.replica !== undefined) this.world.violate(check, `${what} has served`);
    if (command !== undefined && !prints(pod, command)) this.world.violate(check, `${what} does not print ${command}: ${pod.describe()}`);
  }

  /** The pod must serve exactly production's writes, and back up another one. */
  async expectData(pod: Pod, check = "D30"): Promise<Pod> {
    await this.call(pod, async (client) => {
      const keys = (await client.range("", { prefix: true })).kvs.map(({ key }) => key);
      if (keys.join() !== this.#keys.join()) this.world.violate(check, `${pod.name} has [${keys}], not [${this.#keys}]`);
    });
    await this.write(pod);
    return pod;
  }

  /** An empty machine takes over after a crash, which needs the printed command. */
  async replace(check = "D30"): Promise<Pod> {
    const heir = this.start();
    await this.expectWait(heir, "D30", "a replacement without proof", "recover");
    await runPrinted(this.world, [heir], "recover");
    return this.expectData(heir, check);
  }

  async call(pod: Pod, work: (client: EtcdClient) => Promise<unknown>): Promise<void> {
    await this.service.untilReady([pod]);
    await pod.run(() => work(pod.replica?.client as EtcdClient));
  }
}
