import { DiskDeadError, type ModelDisk } from "./model-disk.ts";

type Work = (disk: ModelDisk) => Promise<unknown>;

/** The disk after a kill at each event of `work`, and after its end. */
export async function* killsOf(start: ModelDisk, work: Work): AsyncGenerator<ModelDisk> {
  for (let event = 1, hasEnded = false; !hasEnded; event++) {
    const disk = start.clone();
    disk.dieAt(event);
    await work(disk).catch((error: unknown) => {
      if (!(error instanceof DiskDeadError)) throw error;
    });
    hasEnded = !disk.isDead;
    disk.crash("kill");
    yield disk;
  }
}

/**
 * Kills `work` at each event, and cuts the power at each event of `resume`. The power loss undoes
 * the directory changes that the killed process had not fsynced, and keeps those of `resume`.
 */
export async function* killThenPowerLoss(start: ModelDisk, work: Work, resume: Work = work): AsyncGenerator<ModelDisk> {
  for await (const killed of killsOf(start, work)) {
    for await (const disk of killsOf(killed, resume)) {
      disk.loseUnsyncedAmong(killed.directoryChanges);
      disk.crash("power-loss");
      yield disk;
    }
  }
}
