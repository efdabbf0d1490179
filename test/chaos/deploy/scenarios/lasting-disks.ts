/** A service without a backup, whose disks are declared to last, from its first start to their loss. */
import type { EtcdClient } from "../../../../src/client/index.ts";
import { prints, runPrinted } from "../operator.ts";
import type { Pod } from "../pod.ts";
import type { Service } from "../service.ts";
import { DEATHS } from "./faults.ts";
import { secondService } from "./identity.ts";

/** Longer than any wait before a founding. */
const WATCH_MS = 40_000;

export async function lastingDisks(main: Service): Promise<void> {
  const { world } = main;
  const founders = world.dice.pick([2, 3]);
  const service = secondService(main, { founders, options: { ephemeral: false } });
  service.program = () => [];
  await expectWait(service, service.createMany(founders), "before the first init");
  await runPrinted(world, service.pods, "init");
  await service.untilReady();
  await stopOneByOne(service);

  // A zone outage, a changed `dataDir` or a missing mount. The volumes are back later.
  const old = service.pods;
  for (const pod of old) pod.delete(world.dice.pick(DEATHS));
  for (const pod of old) service.destroyVolume(pod);
  await expectWait(service, service.createMany(founders), "without its volumes");
  for (const pod of service.pods) pod.delete();
  await service.launch(old.map(({ ordinal, volume }) => service.create({ ordinal, volume })));
  const pod = world.dice.pick(service.pods);
  await pod.run(async () => {
    if ((await pod.replica?.client.get("last")) === undefined) world.violate("D2", "the volumes have returned without their data");
  });
  service.delete();
}

async function expectWait({ world }: Service, pods: readonly Pod[], when: string): Promise<void> {
  for (const pod of pods) pod.start();
  await world.sleep(WATCH_MS);
  for (const pod of pods) {
    if (pod.replica !== undefined) world.violate("D29", `${pod.name} has started empty ${when}`);
    if (!prints(pod, "init")) world.violate("D29", `${when}, no command is printed: ${pod.describe()}`);
  }
}

/** The last replica that runs must not acknowledge a write, which only its disk would have. */
async function stopOneByOne(service: Service): Promise<void> {
  const { world } = service;
  const [last, ...others] = world.dice.shuffled(service.pods) as [Pod, ...Pod[]];
  const client = last.replica?.client as EtcdClient;
  await service.until("not all replicas vote", () => last.replica?.server.state.confState.voters.length === service.pods.length);
  await last.run(() => client.put("last", ""));
  for (const pod of others) await pod.stop();
  await last.run(async () => {
    const [{ status }] = await Promise.allSettled([client.put("alone", "", { timeoutMs: 5000 })]);
    if (status === "fulfilled") world.violate("D31", `graceful stops have left the only copy of a write on ${last.name}`);
  });
  await service.launch(others);
  await service.untilReady();
}
