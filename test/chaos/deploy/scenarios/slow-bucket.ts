/** A bucket that works, but is too slow to keep a short lease valid. The replicas serve on promises. */
import type { BackedService } from "../backed-service.ts";
import type { Disasters } from "./in-sync.ts";

/** Each is below the timeout of a request. */
const LATENCIES_MS = [700, 1200, 1800, 2400, 3500, 4800];
const SERVICE_MS = 20_000;

export const SLOW_BUCKET: Disasters = {
  "slow bucket": [10, serveOnPromises],
  "partition with a slow bucket": [20, cutOffOne],
};

async function serveOnPromises(site: BackedService): Promise<void> {
  site.checks.forbidsClaim = "the bucket is only slow";
  for (const latencyMs of site.world.dice.shuffled(LATENCIES_MS)) {
    site.bucket.latencyMs = latencyMs;
    await site.expectService(SERVICE_MS, `the bucket responds in ${latencyMs} ms`);
  }
  site.bucket.latencyMs = 0;
}

/** The lone replica may fail over, but never while the others serve (D17). */
async function cutOffOne(site: BackedService): Promise<void> {
  const { world, service } = site;
  const { dice } = world;
  const alone = dice.pick(service.pods);
  site.bucket.latencyMs = dice.pick(LATENCIES_MS);
  await world.sleep(dice.between(5000, 15_000));
  alone.partition = 1;
  site.changedMs = world.now;
  const fate = dice.pick([undefined, "hung"] as const);
  site.outage = (host) => (host === alone ? undefined : fate);
  await world.sleep(dice.between(30_000, 70_000));
  alone.partition = 0;
  site.changedMs = world.now;
  site.outage = () => undefined;
  await world.sleep(dice.below(15_000));
  site.bucket.latencyMs = 0;
}
