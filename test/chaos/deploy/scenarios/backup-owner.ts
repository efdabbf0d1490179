/**
 * D29: a backup URL belongs to one store. A service of one machine meets other stores at its URL:
 * replicas that start together without peers, the store of a script, and a drill.
 */
import { listTimelines } from "../../../../src/add-ons/continuous-backup/format/listing.ts";
import { restoredFromText } from "../../../../src/add-ons/continuous-backup/format/restored-from.ts";
import { openTemporaryFile, sourceOf } from "../../../../src/add-ons/continuous-backup/restore/spool.ts";
import { writePoint } from "../../../../src/add-ons/continuous-backup/restore/write-point.ts";
import { timelineFor, withArchive } from "../../../../src/add-ons/continuous-backup/tools/open-archive.ts";
import { promoteTimeline } from "../../../../src/add-ons/continuous-backup/tools/promote.ts";
import { restoreBackup } from "../../../../src/add-ons/offline/index.ts";
import type { EtcdClient } from "../../../../src/client/index.ts";
import type { JoinConfig } from "../../../../src/embed/start.ts";
import { FaultyBucket } from "../../sim/faulty-bucket.ts";
import { DATA, LOG } from "../../sim/machine.ts";
import type { Pod, PodOptions } from "../pod.ts";
import type { Service } from "../service.ts";
import type { World } from "../world.ts";
import { DEATHS } from "./faults.ts";
import { secondService } from "./identity.ts";

const ARCHIVE = { url: "s3://backup", onProgress: () => undefined, onWarning: () => undefined };
/** Longer than the lease of the cluster record, and than the time after which a claim is abandoned. */
const WATCH_MS = 50_000;

export async function backupOwner(main: Service): Promise<void> {
  const site = new Site(secondService(main, { discovery: "dns", hasVolumes: false }));
  let owner = await startTogether(site);
  for (const event of main.world.dice.shuffled([runScript, runDrill])) owner = await event(site, owner);
  site.service.delete();
}

async function startTogether(site: Site): Promise<Pod> {
  const { world } = site;
  const skewMs = world.dice.pick([1, 50, 300]);
  const pods = await Promise.all([0, 1, 2].map(() => world.sleep(world.dice.below(skewMs)).then(() => site.start())));
  await world.sleep(WATCH_MS);
  const serving = pods.filter(({ replica }) => replica !== undefined);
  if (serving.length !== 1) world.violate("D29", `${serving.length} stores have served after a simultaneous first start`);
  const owner = serving[0] as Pod;
  for (const pod of pods) if (pod !== owner) pod.delete();
  await site.write(owner);
  world.count("backup owner: simultaneous first starts");
  return owner;
}

/** After a disk loss, a script without the backup's settings founds a store first. */
async function runScript(site: Site, owner: Pod): Promise<Pod> {
  const { world } = site;
  const timeline = site.timelineOf(owner);
  owner.delete(world.dice.pick(DEATHS));
  const script = site.start({}, {});
  await site.call(script, (client) => client.put("schema", "2"));
  await script.stop();
  script.delete();
  // An earlier release leaves no claim.
  if (world.dice.percent(30)) site.bucket.objects.delete("owner");
  const pod = site.start({ volume: script.volume });
  await site.expectWait(pod, "the store of a script", [await timeline]);
  pod.delete();
  world.count("backup owner: scripts");
  return site.expectRestore(site.start());
}

/** A restore by hand runs with the service's settings, beside production or after its loss. */
async function runDrill(site: Site, owner: Pod): Promise<Pod> {
  const { world, service } = site;
  const production = await site.timelineOf(owner);
  const drill = service.create();
  await restoreByHand(drill);
  const isDisaster = world.dice.percent(50);
  if (isDisaster) owner.delete(world.dice.pick(DEATHS));
  await site.call(drill.start(), (client) => client.put("drill", ""));
  await world.sleep(WATCH_MS);
  if (!drill.warnings.some((text) => text.includes("backup promote"))) world.violate("D29", "a drill does not report the two timelines");
  if (!isDisaster && !owner.isReady) world.violate("D29", `a drill has stopped production: ${owner.describe()}`);
  const drilled = await site.timelineOf(drill);
  for (const pod of service.pods) pod.delete(world.dice.pick(DEATHS));
  const replacement = site.start();
  // Beside production's heartbeats, the cluster record shows which of the two was the drill.
  if (isDisaster) {
    await site.expectWait(replacement, "a restore between two timelines", [production, drilled]);
    // An operator would repeat the command after a lost response.
    site.bucket.onSwap = undefined;
    const operator = service.create();
    await operator.runTool(() => promoteTimeline(production, ARCHIVE));
    operator.delete();
  }
  world.count("backup owner: drills");
  return site.expectRestore(replacement);
}

function restoreByHand(pod: Pod): Promise<void> {
  const urls = ["http://localhost:2380"];
  return pod.runTool((container) =>
    withArchive(ARCHIVE, async (archive, timelines) => {
      const deps = container.dependencies();
      const [file, scratch] = [await openTemporaryFile(deps.disk, "/snapshot"), await openTemporaryFile(deps.disk, "/revisions")];
      const timeline = timelineFor(timelines, { ...ARCHIVE, target: {} });
      const point = await writePoint(archive, { timelines, timeline, target: {}, bump: "safe" }, file, scratch);
      await restoreBackup({
        ...deps,
        ...{ name: "default", dataDirectory: DATA, walDirectory: LOG, skipHashCheck: false, bumpRevision: 0, markCompacted: false },
        ...{ initialCluster: [{ name: "default", urls }], initialAdvertisePeerUrls: urls, initialClusterToken: "etcd-cluster" },
        ...{ source: await sourceOf(file), restoredFrom: restoredFromText(point), term: point.term },
      });
    }),
  );
}

class Site {
  readonly service: Service;
  readonly world: World;
  readonly bucket: FaultyBucket;
  /** The owner's writes, all of which the backup has. */
  readonly #keys: string[] = [];

  constructor(service: Service) {
    const { world } = service;
    this.service = service;
    this.world = world;
    this.bucket = new FaultyBucket(world, world.dice, 0, () => true);
    this.bucket.onSwap = (path) => path === "owner" && world.dice.percent(30);
    world.bucket = this.bucket;
    service.program = () => [];
  }

  start(options: Partial<PodOptions> = {}, config: JoinConfig = { backupUrl: ARCHIVE.url, backupRestore: "auto" }): Pod {
    this.service.config = config;
    return this.service.create(options).start();
  }

  async write(pod: Pod): Promise<void> {
    const key = `key-${this.#keys.length}`;
    await this.call(pod, (client) => client.put(key, ""));
    this.#keys.push(key);
    const server = pod.replica?.server;
    await this.#until(pod, () => server?.backupStatus?.archivedRevision === server?.store.revision);
  }

  /** The pod's timeline is the last one that has begun. */
  async timelineOf(pod: Pod): Promise<string> {
    await this.#until(pod, () => (pod.replica?.server.backupStatus?.archivedRevision ?? 0) > 0);
    return (await listTimelines(this.bucket.view(), new AbortController().signal)).at(-1) as string;
  }

  async expectWait(pod: Pod, what: string, timelines: readonly string[]): Promise<void> {
    await this.world.sleep(WATCH_MS);
    if (pod.replica !== undefined) this.world.violate("D29", `${what} has served`);
    if (!timelines.every((name) => pod.describe().includes(name)))
      this.world.violate("D29", `${what} does not name ${timelines.join(" and ")}: ${pod.describe()}`);
  }

  async expectRestore(pod: Pod): Promise<Pod> {
    await this.call(pod, async (client) => {
      const keys = (await client.range("", { prefix: true })).kvs.map(({ key }) => key);
      if (keys.join() !== this.#keys.join()) this.world.violate("D29", `the restored store has [${keys}], not [${this.#keys}]`);
    });
    await this.write(pod);
    return pod;
  }

  async call(pod: Pod, work: (client: EtcdClient) => Promise<unknown>): Promise<void> {
    let isDone = false;
    await this.#until(pod, () => pod.isReady);
    pod.container?.spawn(async () => {
      await work(pod.replica?.client as EtcdClient);
      isDone = true;
    });
    await this.#until(pod, () => isDone);
  }

  #until(pod: Pod, isDone: () => boolean): Promise<void> {
    return this.world.until(isDone, () => pod.describe());
  }
}
