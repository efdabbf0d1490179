/** Events around replicas without failover, whose record changes hands only on proof (D30). */
import type { BackedService } from "../backed-service.ts";
import type { Pod } from "../pod.ts";
import { type Disasters, LONG_MS } from "./in-sync.ts";

export const WITHOUT_FAILOVER: Disasters = {
  "stop of all replicas": [10, stopAll],
  "revoked key": [5, revokeKey],
  "replica without the backup": [3, joinWithoutBackup],
};

/** Empty replacements restore by themselves only after a clean stop of ephemeral disks. */
async function stopAll(site: BackedService): Promise<void> {
  const { world, service } = site;
  const { pods } = service;
  const spreadMs = world.dice.pick([1, 300, 10_000]);
  await Promise.all(pods.map((pod) => pod.terminate(world.dice.below(spreadMs))));
  site.hasProof = service.config.ephemeral === true && site.record.stop === "saved";
  for (const _ of pods) site.start();
  if (site.hasProof) return void world.count("restores after a clean stop");
  await world.sleep(LONG_MS);
  await site.recover();
}

/** The replicas serve without their bucket. Others have a valid key, and cannot reach them. */
async function revokeKey(site: BackedService): Promise<void> {
  const { service } = site;
  const { pods } = service;
  site.outage = (host) => (pods.includes(host as Pod) ? "denied" : undefined);
  const added = pods.map(() => Object.assign(site.start(), { partition: 1 }));
  await site.expectService(LONG_MS, "its key is revoked", pods);
  for (const pod of added) pod.delete();
  site.outage = () => undefined;
}

async function joinWithoutBackup(site: BackedService): Promise<void> {
  const { world, service } = site;
  const { config } = service;
  service.config = { ...config, backupUrl: undefined, ephemeral: false, pauseWithoutBucket: undefined };
  const pod = Object.assign(site.start(), { mayBeRejected: true });
  service.config = config;
  await site.until("a replica without the backup neither joins nor fails", () => pod.isReady || pod.container === undefined);
  if (pod.rejection?.includes("the cluster has a backup") !== true)
    world.violate("D32", `a replica without the backup gets: ${pod.rejection ?? "the store"}`);
  pod.delete();
}
