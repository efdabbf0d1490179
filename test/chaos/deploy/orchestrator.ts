/** Deploys one service again and again. Each deploy begins as soon as the previous one is ready. */

import type { JoinConfig } from "../../../src/embed/start.ts";
import { backupOwner } from "./scenarios/backup-owner.ts";
import { totalLoss } from "./scenarios/disaster.ts";
import { crashDuringUpdate, crashLoop, loseVolumes, partition, reschedule } from "./scenarios/faults.ts";
import { failover, manualRecovery, shortLease } from "./scenarios/generations.ts";
import { blueGreen, dnsOutage, evict, rollback, rollingUpdate, scale, stopAll } from "./scenarios/graceful.ts";
import { forcedMinority, forgottenCluster, founding, neighbour, partialDns, restoreEach, wipedFounder } from "./scenarios/identity.ts";
import { blockingJobs, changingCron, drainingJobs, fullQuota, poisonJob } from "./scenarios/jobs.ts";
import { lastingDisks } from "./scenarios/lasting-disks.ts";
import { pair } from "./scenarios/pair.ts";
import { slowRecovery } from "./scenarios/slow-recovery.ts";
import { keptVoters } from "./scenarios/volumes.ts";
import { Service } from "./service.ts";
import { DNS_AGE_MS_MAX } from "./system/dns.ts";
import type { World } from "./world.ts";

interface Scenario {
  readonly weight: number;
  run(service: Service): Promise<void>;
  /** Whether the service can have this scenario now. */
  fits?(service: Service): boolean;
}

const hasVolumes = ({ shape }: Service): boolean => shape.hasVolumes;
const usesDns = ({ shape }: Service): boolean => shape.discovery === "dns";
const hasAtLeast =
  (count: number) =>
  ({ pods }: Service): boolean =>
    pods.length >= count;

const SCENARIOS = {
  "rolling-update": { weight: 60, run: rollingUpdate },
  "blue-green": { weight: 10, run: blueGreen },
  rollback: { weight: 16, run: rollback },
  scale: { weight: 36, run: scale },
  evict: { weight: 24, run: evict },
  "dns-outage": { weight: 2, run: dnsOutage, fits: hasAtLeast(3) },
  "stop-all": { weight: 10, run: stopAll, fits: hasVolumes },
  "kept-voters": { weight: 2, run: keptVoters },
  "lasting-disks": { weight: 1, run: lastingDisks },
  "crash-loop": { weight: 10, run: crashLoop },
  "crash-during-update": { weight: 6, run: crashDuringUpdate, fits: hasAtLeast(2) },
  "lose-volumes": { weight: 10, run: loseVolumes, fits: hasAtLeast(3) },
  reschedule: { weight: 6, run: reschedule, fits: hasVolumes },
  partition: { weight: 4, run: partition, fits: hasAtLeast(2) },
  neighbour: { weight: 2, run: neighbour },
  "partial-dns": { weight: 2, run: partialDns, fits: usesDns },
  "forgotten-cluster": { weight: 1, run: forgottenCluster, fits: usesDns },
  founding: { weight: 2, run: founding },
  "wiped-founder": { weight: 1, run: wipedFounder },
  "restore-each": { weight: 1, run: restoreEach },
  "forced-minority": { weight: 1, run: forcedMinority },
  "total-loss": { weight: 1, run: totalLoss },
  "backup-owner": { weight: 1, run: backupOwner },
  failover: { weight: 1, run: failover },
  // These two run only with `--only`.
  "short-lease": { weight: 0, run: shortLease },
  pair: { weight: 0, run: pair },
  "manual-recovery": { weight: 1, run: manualRecovery },
  "slow-recovery": { weight: 1, run: slowRecovery },
  "blocking-jobs": { weight: 1, run: blockingJobs },
  "poison-job": { weight: 1, run: poisonJob },
  "full-quota": { weight: 1, run: fullQuota },
  "draining-jobs": { weight: 1, run: drainingJobs },
  "changing-cron": { weight: 1, run: changingCron },
} satisfies Record<string, Scenario>;

export type ScenarioName = keyof typeof SCENARIOS;

export interface DeployPlan {
  readonly seed: number;
  readonly deploys: number;
  /** Default: all. A service that fits none of them is scaled. */
  readonly scenarios?: readonly ScenarioName[] | undefined;
  /** Prints the events and the members' logs from this deploy on. */
  readonly traceFrom?: number | undefined;
}

export async function orchestrate(world: World, { seed, deploys, scenarios }: DeployPlan): Promise<void> {
  const { dice } = world;
  const all = Object.keys(SCENARIOS) as ScenarioName[];
  const unknown = scenarios?.find((name) => !all.includes(name));
  if (unknown !== undefined) throw new Error(`there is no scenario ${unknown}; choose from ${all.join(", ")}`);
  // Four consecutive seeds have all four shapes.
  const shape = { discovery: seed % 2 === 0 ? "dns" : "peers", hasVolumes: seed % 4 < 2, founders: 3 } as const;
  const options: JoinConfig = { maxVoters: dice.pick([undefined, undefined, 3, 5]) };
  const service = new Service(world, "app", { ...shape, options });
  await service.launch(service.createMany(shape.founders));
  for (let number = 1; number <= deploys; number++) {
    const scenario = nextScenario(service, scenarios ?? all);
    world.deploy = { number, scenario };
    world.dns.ageMs = dice.percent(5) ? dice.below(DNS_AGE_MS_MAX) : dice.pick([0, 0, 200]);
    world.network.reusePercent = dice.pick([0, 0, 50, 100]);
    if (dice.percent(5))
      service.config = { ...service.config, bootstrap: dice.percent(70), leaveOnClose: dice.percent(shape.hasVolumes ? 10 : 40) };
    const facts = { ...service.config, hasVolumes: shape.hasVolumes, replicas: service.pods.length, dnsAgeMs: world.dns.ageMs };
    world.trace("orchestrator", `== deploy ${number}: ${scenario} ${JSON.stringify(facts)}`);
    await SCENARIOS[scenario].run(service);
    await service.verify();
    await service.untilFaultTolerant();
    world.count(`deploys: ${scenario}`);
    world.count(`deploys that ended with ${String(service.pods.length).padStart(2)} replicas`);
  }
  const { missing } = service.jobs;
  await world.until(
    () => !service.jobs.missing.some((key) => missing.includes(key)),
    () => `${service.jobs.missing} are missing`,
  );
}

function nextScenario(service: Service, names: readonly ScenarioName[]): ScenarioName {
  const { dice } = service.world;
  const fitting = names.filter((name) => (SCENARIOS[name] as Scenario).fits?.(service) ?? true);
  // A large service is expensive to simulate, so it soon shrinks again.
  if (fitting.length === 0 || (service.pods.length > 5 && dice.percent(40))) return "scale";
  const weights = fitting.map((name) => [name, SCENARIOS[name].weight || Number(fitting.length === 1)]);
  return dice.weighted<ScenarioName>(Object.fromEntries(weights));
}
