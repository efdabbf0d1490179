/**
 * A failover, a restart and a restore, each so slow that it outlasts the chart's liveness probe.
 * Each pod checks that the probe does not kill it.
 */
import { BackedService } from "../backed-service.ts";
import type { Pod } from "../pod.ts";
import { PROBES, runProbe } from "../probes.ts";
import type { Service } from "../service.ts";
import { DEATHS } from "./faults.ts";
import { secondService } from "./identity.ts";

export async function slowRecovery(main: Service): Promise<void> {
  const { dice } = main.world;
  const options = { backupUrl: "s3://backup", failover: true } as const;
  const site = new BackedService(secondService(main, { hasVolumes: false, founders: 3, options }));
  const { service } = site;
  await service.launch(await service.prepare(3));
  await site.settle();
  await replace(site, dice.shuffled(service.pods).slice(1));
  const restarted = dice.pick(service.pods);
  restarted.kill(dice.pick(DEATHS));
  await outlastProbes(site, restarted.start(), delayStore(restarted));
  await replace(site, service.pods);
  service.delete();
}

/** The replica that claims the next generation is the slow one. */
async function replace(site: BackedService, lost: readonly Pod[]): Promise<void> {
  let founder: { readonly pod: Pod; readonly untilMs: number } | undefined;
  site.onClaim = (pod) => {
    founder ??= { pod, untilMs: delayStore(pod) };
  };
  for (const pod of lost) pod.delete("power-loss");
  for (const _ of lost) site.start();
  await site.until("no replica claims a generation", () => founder !== undefined);
  site.onClaim = undefined;
  if (founder !== undefined) await outlastProbes(site, founder.pod, founder.untilMs);
}

/** Returns when the store opens: after twice the time that the liveness probe tolerates. */
function delayStore({ container }: Pod): number {
  if (container === undefined) throw new Error("the pod has no container");
  const { periodSeconds, failureThreshold } = PROBES.livenessProbe;
  container.storeOpensAtMs = container.world.now + 2000 * periodSeconds * failureThreshold;
  return container.storeOpensAtMs;
}

async function outlastProbes(site: BackedService, pod: Pod, untilMs: number): Promise<void> {
  const { world } = site;
  await world.sleep(untilMs - world.now - 1000 * PROBES.readinessProbe.timeoutSeconds);
  await pod.run(async (container) => {
    if ((await runProbe(container, PROBES.readinessProbe)) === undefined) world.violate("D28", `${pod.name} is ready during its recovery`);
  });
  world.count("recoveries that outlasted the liveness probe");
  await site.settle();
}
