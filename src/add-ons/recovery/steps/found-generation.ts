/**
 * Founds a claimed generation, at the start of its replica.
 *
 * Invariant: the claim names the next step, and moves on only when a step's result is durable. The
 * old data stays in place until the snapshot file is complete, and is never deleted.
 */
import type { DiskFile } from "../../../base/disk.ts";
import { makeDurableDirectories } from "../../../base/durable-directory.ts";
import { dataPathsOf, memberDirectory } from "../../../server/config/directories.ts";
import { removeHealMarker } from "../../../server/directory/heal-marker.ts";
import { IDENTITY_FILE } from "../../../server/directory/identity-file.ts";
import { RestoreMarker } from "../../../server/directory/restore-marker.ts";
import { setAside } from "../../../server/directory/set-aside.ts";
import { removeSpared } from "../../../server/directory/spared-files.ts";
import { damageIn } from "../../../server/failures/damage.ts";
import type { MemberData } from "../../../server/member/booted.ts";
import { sourceOf } from "../../continuous-backup/restore/spool.ts";
import type { ReplicaSite } from "../../joining/recovery.contract.ts";
import { replay, saveBackup, writeFounder } from "../../offline/index.ts";
import { type Claim, recoveryDirectory, snapshotPath, writeNotes } from "../replica/notes.ts";

const REPLAY_BYTES = 1024 * 1024;

/** Durable when it resolves. */
export async function writeSnapshot<T>({ config, deps: { disk } }: ReplicaSite, fill: (file: DiskFile) => Promise<T>): Promise<T> {
  const [directory, path] = [recoveryDirectory(config.dataDirectory), snapshotPath(config.dataDirectory)];
  await makeDurableDirectories(disk, [directory]);
  await disk.remove(path);
  const file = await disk.open(path, { create: true });
  try {
    const result = await fill(file);
    await file.sync();
    await disk.syncDirectory(directory);
    return result;
  } finally {
    await file.close();
  }
}

type OwnFiles = Pick<MemberData, "storage" | "state">;

/** After damage it gives the claim up, so that the next recovery can take another source. */
export async function saveOwnData(site: ReplicaSite, claim: Claim, files: OwnFiles | undefined): Promise<void> {
  try {
    if (files !== undefined) {
      await applyWholeLog(site, files);
      await writeSnapshot(site, (file) => saveBackup(files.state, file, site.deps));
      return await writeNotes(site.file, { claim: { ...claim, nextStep: "set-aside" } });
    }
  } catch (error) {
    if (damageIn(error) === undefined) throw error;
  }
  site.deps.logger.error({ generation: claim.generation.number }, "giving the recovery up, because this replica's data is damaged");
  await writeNotes(site.file, { claim: undefined });
}

/** The leader may have acknowledged entries that this member does not know to be committed. */
async function applyWholeLog({ deps: { defer } }: ReplicaSite, { storage, state }: OwnFiles): Promise<void> {
  const last = storage.lastIndex();
  async function* batches(): Parameters<typeof replay>[1] {
    while (state.appliedIndex < last) yield storage.entries(state.appliedIndex + 1, last + 1, REPLAY_BYTES);
  }
  await replay(state, batches(), { memberId: undefined, committed: last, defer });
}

export async function foundGeneration(site: ReplicaSite, claim: Claim): Promise<void> {
  const { config, deps, file } = site;
  const { disk, logger } = deps;
  const { generation, token, revision, term, aside } = claim;
  if (claim.nextStep === "set-aside" && aside !== undefined) {
    const places = await setAside(disk, dataPathsOf(config), aside, "kept");
    logger.info({ places }, "moved the previous data aside; it is never deleted automatically");
    await writeNotes(file, { claim: { ...claim, nextStep: "write" } });
  }
  await new RestoreMarker(disk, config).discard();
  await writeCluster(site, claim);
  await removeSpared(disk, memberDirectory(config));
  await disk.remove(`${memberDirectory(config)}/${IDENTITY_FILE}`);
  await removeHealMarker(disk, memberDirectory(config));
  await file.update(({ id, clusters }) => ({ id, clusters, founding: token, recovery: { successor: generation } }));
  await disk.remove(snapshotPath(config.dataDirectory));
  logger.info({ generation: generation.number, revision, term }, "recovered the cluster");
}

async function writeCluster({ config, deps }: ReplicaSite, claim: Claim): Promise<void> {
  const { generation, token, peerUrls, revision, term, restoredFrom } = claim;
  const flags = { initialCluster: [{ name: config.name, urls: peerUrls }], initialAdvertisePeerUrls: peerUrls, initialClusterToken: token };
  const file = await deps.disk.open(snapshotPath(config.dataDirectory), { readOnly: true });
  try {
    const input = { source: await sourceOf(file), restoredFrom, generation: JSON.stringify(generation), revisionMin: revision, term };
    await writeFounder(input, { ...config, ...deps, ...flags });
  } finally {
    await file.close();
  }
}
