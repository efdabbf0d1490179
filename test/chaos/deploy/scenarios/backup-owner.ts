/**
 * A backup URL belongs to one store. A service of one machine meets staging copies, clones, revoked
 * keys, missing mounts, scripts and drills.
 */
import { restoredFromText } from "../../../../src/add-ons/continuous-backup/format/restored-from.ts";
import { openTemporaryFile, sourceOf } from "../../../../src/add-ons/continuous-backup/restore/spool.ts";
import { writePoint } from "../../../../src/add-ons/continuous-backup/restore/write-point.ts";
import { timelineFor, withArchive } from "../../../../src/add-ons/continuous-backup/tools/open-archive.ts";
import { restoreFrom } from "../../../../src/add-ons/offline/restore.ts";
import { DATA, LOG } from "../../sim/machine.ts";
import { RECORD } from "../backed-service.ts";
import { MachineSite, WATCH_MS } from "../machine-site.ts";
import { init, onOwnMachine, QUIET, runPrinted } from "../operator.ts";
import type { Pod } from "../pod.ts";
import type { Service } from "../service.ts";
import type { Container } from "../system/container.ts";
import { DEATHS } from "./faults.ts";
import { secondService } from "./identity.ts";

/** Each takes the pod that serves, and returns the one that serves afterwards. */
const EVENTS: Readonly<Record<string, (site: MachineSite, owner: Pod) => Promise<Pod>>> = {
  "staging copy": copyToStaging,
  "clean stop": stopCleanly,
  "revoked key": revokeKey,
  "missing mount": missMount,
  script: runScript,
  drill: runDrill,
};

export async function backupOwner(main: Service): Promise<void> {
  const { world } = main;
  const site = new MachineSite(secondService(main, { discovery: "dns", hasVolumes: false }));
  const begin = (name: string): void => {
    world.deploy = { ...world.deploy, scenario: name };
    world.trace("orchestrator", `== event: ${name} ${JSON.stringify(site.config)}`);
    world.count(`backup owner: ${name}`);
  };
  begin("simultaneous first starts");
  let owner = await startTogether(site);
  for (const [name, event] of world.dice.shuffled(Object.entries(EVENTS))) {
    begin(name);
    owner = await event(site, owner);
  }
  begin("clone");
  await runClone(site, owner);
  site.service.delete();
}

async function startTogether(site: MachineSite): Promise<Pod> {
  const { world, bucket, revoked } = site;
  const skewMs = world.dice.pick([1, 50, 300]);
  const pods = await Promise.all([0, 1, 2].map(() => world.sleep(world.dice.below(skewMs)).then(() => site.start())));
  await Promise.all(pods.map((pod) => site.expectWait(pod, "D29", "an empty store before init", "init")));
  await runPrinted(world, pods, "init");
  // On a slow bucket, several stores read the word of `init` before the first one replaces it.
  bucket.latencyMs = world.dice.pick([0, 400, 400]);
  // A loser that could read the record again would correct its own mistake.
  bucket.onConflict = (life, expected) => void (expected?.includes("isOpen") && revoked.add((life as Container).host));
  await world.sleep(WATCH_MS);
  Object.assign(bucket, { latencyMs: 0, onConflict: undefined });
  if (revoked.size > 0) world.count("backup owner: races for the word of init");
  const serving = pods.filter(({ replica }) => replica !== undefined);
  if (serving.length !== 1) world.violate("D30", `${serving.length} stores have served after a simultaneous first start`);
  const owner = serving[0] as Pod;
  for (const pod of pods) if (pod !== owner) pod.delete();
  await site.write(owner);
  return owner;
}

/** Staging has the URL and either the name or the secret, and repeats `init`. Production restarts. */
async function copyToStaging(site: MachineSite, owner: Pod): Promise<Pod> {
  const { world } = site;
  const copies = [{ service: "staging" }, { secret: "staging".repeat(6) }].map((changes) => site.start(site.create(), changes));
  await world.sleep(world.dice.below(5000));
  if (world.dice.percent(70)) await owner.stop();
  else owner.kill(world.dice.pick(DEATHS));
  await init(world, owner, site.url);
  await Promise.all(copies.map((pod) => site.expectWait(pod, "D30", "a staging copy")));
  await site.expectData(site.start(owner));
  for (const pod of copies) pod.delete();
  return owner;
}

/** Only a disk that is declared ephemeral is not expected back. */
async function stopCleanly(site: MachineSite, owner: Pod): Promise<Pod> {
  const { onSwap } = site.bucket;
  // Otherwise the stop may not be recorded as clean.
  site.bucket.onSwap = undefined;
  await owner.terminate(0);
  site.bucket.onSwap = onSwap;
  const heir = site.start();
  if (site.config.ephemeral === true) return site.expectData(heir);
  await site.expectWait(heir, "D31", "a replacement for a disk that lasts", "recover");
  heir.delete();
  return site.expectData(site.start(site.create({ volume: owner.volume })));
}

/** The owner serves without its bucket, until it reads that an operator has replaced it. */
async function revokeKey(site: MachineSite, owner: Pod): Promise<Pod> {
  const { world, revoked } = site;
  revoked.add(owner);
  owner.kill(world.dice.pick(DEATHS));
  await site.call(site.start(owner), (client) => client.put("unsaved", ""));
  const heir = await site.replace();
  revoked.delete(owner);
  await world.sleep(WATCH_MS);
  if (owner.isReady) world.violate("D30", "a store serves although the record names another one");
  revoked.add(owner);
  owner.kill(world.dice.pick(DEATHS));
  await site.expectWait(site.start(owner), "D30", "a replaced store that restarts without the bucket");
  const { disk } = owner.volume;
  if (!disk.filesBelow(DATA).some((path) => Buffer.from(disk.peek(path)).includes("unsaved")))
    world.violate("D30", "a replaced store has not kept its data");
  owner.delete();
  return site.expectData(heir);
}

/** The backup's directory is empty, and then the data directory too. */
async function missMount(site: MachineSite, owner: Pod): Promise<Pod> {
  const { world } = site;
  const bucket = site.emptyBucket();
  owner.kill(world.dice.pick(DEATHS));
  const empty = site.start(Object.assign(site.create(), { bucket }));
  await site.expectWait(empty, "D29", "an empty store without its mounts", "init");
  empty.delete();
  if (site.url.startsWith("file:")) {
    await site.call(site.start(Object.assign(owner, { bucket })), (client) => client.get("any"));
    await world.sleep(WATCH_MS);
    if (bucket.objects.has(RECORD)) world.violate("D30", "a store has moved its backup into the mount point");
    owner.kill(world.dice.pick(DEATHS));
    owner.bucket = undefined;
  }
  return site.expectData(site.start(owner));
}

/** A script opens the data directory, first without the backup. Then the machine is lost. */
async function runScript(site: MachineSite, owner: Pod): Promise<Pod> {
  const { world, url } = site;
  await owner.terminate(0);
  const script = Object.assign(site.create({ volume: owner.volume }), { mayBeRejected: true });
  site.start(script, { backupUrl: undefined, secret: undefined, service: undefined, ephemeral: undefined });
  await site.service.until("a script neither runs nor fails", () => script.isReady || script.container === undefined);
  if (script.rejection?.includes(url) !== true)
    world.violate("D32", `a script without the backup gets: ${script.rejection ?? "the store"}`);
  script.mayBeRejected = false;
  await site.expectData(site.start(script), "D32");
  script.delete(world.dice.pick(DEATHS));
  return site.replace("D32");
}

/** A restore by hand runs with the service's settings, beside production or after its loss. */
async function runDrill(site: MachineSite, owner: Pod): Promise<Pod> {
  const { world, revoked } = site;
  const drill = site.create();
  await world.runTool(drill, (container) => restoreByHand(site.url, container));
  const isDisaster = world.dice.percent(50);
  if (isDisaster) owner.kill(world.dice.pick(DEATHS));
  await site.expectWait(site.start(drill), "D30", "a drill", "backup promote");
  if (!isDisaster) {
    drill.delete();
    return site.expectData(owner);
  }
  await runPrinted(world, [drill], "backup promote");
  // Unlike after a recovery, the old store learns of no successor. Only its rejection stops it.
  await site.expectWait(site.start(owner), "D30", "a store that returns after another one's promotion");
  revoked.add(owner);
  owner.kill(world.dice.pick(DEATHS));
  await site.expectWait(site.start(owner), "D30", "a rejected store that restarts without the bucket");
  owner.delete();
  return site.expectData(drill);
}

/** A clone counts as the original. Both write, so a restore cannot choose. */
async function runClone(site: MachineSite, owner: Pod): Promise<void> {
  const { world } = site;
  owner.kill("kill");
  const twins = [site.create({ volume: owner.volume.clone() }), owner].map((pod) => site.start(pod));
  await site.service.untilReady(twins);
  // Each then continues the common timeline.
  if (world.dice.percent(75)) await world.sleep(3000);
  const writes = twins.map(async (pod) => {
    await world.sleep(world.dice.pick([0, 0, 5000]));
    await site.call(pod, (client) => client.put(pod.name, ""));
    await site.untilArchived(pod);
  });
  await Promise.all(writes);
  for (const pod of twins) pod.delete(world.dice.pick(DEATHS));
  await onOwnMachine(world, async (container) => {
    const result = await restoreByHand(site.url, container).then(() => "a store", String);
    // The slower one begins its own timeline if it has already seen the other's changes.
    const choice = /--branch|--timeline/.exec(result)?.[0];
    if (choice === undefined) world.violate("D30", `a restore of two branches gives ${result}`);
    world.count(`backup owner: clones that need ${choice}`);
  });
}

function restoreByHand(url: string, container: Container): Promise<void> {
  const urls = ["http://localhost:2380"];
  return withArchive({ url, ...QUIET }, async (archive, timelines) => {
    const deps = container.dependencies();
    const [file, scratch] = [await openTemporaryFile(deps.disk, "/snapshot"), await openTemporaryFile(deps.disk, "/revisions")];
    const timeline = timelineFor(timelines, { url, ...QUIET, target: {} });
    const point = await writePoint(archive, { timelines, timeline, target: {}, bump: "safe" }, file, scratch);
    await restoreFrom(async () => ({ source: await sourceOf(file), restoredFrom: restoredFromText(point), term: point.term }), {
      ...deps,
      ...{ name: "default", dataDirectory: DATA, walDirectory: LOG, skipHashCheck: false, bumpRevision: 0, markCompacted: false },
      ...{ initialCluster: [{ name: "default", urls }], initialAdvertisePeerUrls: urls, initialClusterToken: "etcd-cluster" },
    });
  });
}
