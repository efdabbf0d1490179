/** A service after a failover: its bucket, two volumes of generation 2, and one of generation 1. */
import type * as Concurrency from "../../../src/client/concurrency/index.ts";
import type * as Holdfast from "../../../src/index.ts";
import { archived } from "../../modules/continuous-backup/support.ts";
import { crash, recordIn, untilRecovered } from "../../modules/recovery/support.ts";
import { eventually } from "../../support/waiting.ts";
import { observe } from "../observe.ts";
import { type PackedFiles, packFiles } from "../packed-files.ts";
import { AUTOMATIC_RESTORE, clockAt, failoverConfig } from "../replica-config.ts";
import type { RecoveredHolds } from "../samples.ts";
import type { Released } from "./released.ts";

export async function makeRecoveredService(released: Released, directory: string): Promise<[PackedFiles, RecoveredHolds]> {
  const { joinCluster } = await released.built<typeof Holdfast>("index");
  const { WorkQueue } = await released.built<typeof Concurrency>("client/concurrency/index");
  const clock = clockAt(() => 0.5);
  const start = (replica: number): Promise<Holdfast.Replica> =>
    joinCluster({ ...failoverConfig(directory, replica), ...AUTOMATIC_RESTORE, clock });
  const [survivor, ...lost] = await Promise.all([start(1), start(2), start(3)]);
  await eventually("three replicas vote, and failover is active", async () => {
    const voters = (await survivor.client.cluster.members()).filter(({ isLearner }) => !isLearner);
    const { failover, size } = await recordIn(`${directory}/bucket`);
    return voters.length === 3 && size === 3 && failover;
  });
  await survivor.client.put("generation/1", "before the failover");
  const jobId = await new WorkQueue(survivor.client, "mails").add("to a generated ID");
  const oldCluster = survivor.clusterId;
  await crash(...lost);
  await untilRecovered(oldCluster, survivor);

  const returned = await start(2);
  await returned.client.put("generation/2", "after the failover");
  await archived(survivor);
  await Promise.all([survivor.close(), returned.close()]);
  const packed = packFiles(directory);

  const again = await Promise.all([start(1), start(2)]);
  const data = await observe(again[0].clientUrls[0] as string);
  await Promise.all(again.map((replica) => replica.close()));
  return [packed, { data, jobId }];
}
