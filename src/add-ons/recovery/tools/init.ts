/** `holdfastutl init`: an operator's word that a new, empty cluster may start. */
import type { Disk } from "../../../base/disk.ts";
import { makeDurableDirectories } from "../../../base/durable-directory.ts";
import { silentLogger } from "../../../base/logger.ts";
import type { Random } from "../../../base/random.ts";
import { holdsMember } from "../../../server/directory/holds-member.ts";
import { listTimelines } from "../../continuous-backup/format/listing.ts";
import { ReplicaFile } from "../../joining/replica-record.ts";
import { RecoveryRejectedError } from "../command/mailbox.ts";
import { formerIn, type Opening } from "../protocol/record.ts";
import { changeRecord, type RecordOptions, untilHeartbeatStops, withRecord } from "./open-record.ts";

/** "in-use": there is a store already, and nothing has changed. */
export type Initialized = "initialized" | "in-use";

/**
 * The first store that starts with the URL uses the word up. So a repetition, as by a deploy's job,
 * never lets a service that has lost its disks start empty.
 */
export function initBackup(options: RecordOptions & { readonly mustReplace?: boolean }): Promise<Initialized> {
  return withRecord(options, async (opened) => {
    const { bucket, signal } = opened.archive;
    await changeRecord(opened, async (view): Promise<Opening | undefined> => {
      const isUsed = view.record !== undefined || (await listTimelines(bucket, signal)).length > 0;
      if (view.opening !== undefined || (isUsed && options.mustReplace !== true)) return undefined;
      await untilHeartbeatStops(opened, view);
      return { isOpen: true, former: [...formerIn(view), ...(view.record === undefined ? [] : [view.record.generation.cluster])] };
    });
    return opened.store.view?.opening === undefined ? "in-use" : "initialized";
  });
}

/** The replica in that directory passes the word on to the other founders. It need not run yet. */
export async function initDirectory(dataDirectory: string, { disk, random }: { disk: Disk; random: Random }): Promise<Initialized> {
  const deps = { disk, random, logger: silentLogger };
  if (await holdsMember({ dataDirectory, walDirectory: `${dataDirectory}/member/wal` }, deps)) return "in-use";
  const file = await ReplicaFile.open({ config: { dataDirectory, initialClusterToken: "" }, deps });
  if (file.record.clusters.length > 0) {
    const advice = "if that is gone for good, stop the replicas and empty their data directories first";
    throw new RecoveryRejectedError(`the replica in ${dataDirectory} knows cluster ${file.record.clusters}; ${advice}`);
  }
  await makeDurableDirectories(disk, [dataDirectory]);
  await file.giveWord();
  return "initialized";
}
