/**
 * Founds a claimed generation, at the start of its replica.
 *
 * Invariant: the claim names the next step, and moves on only when a step's result is durable. The
 * old data stays in place until the snapshot file is complete, and is never deleted.
 */

import { recoverySnapshotPath } from "../../../server/config/directories.ts";
import { presumedAt, writeBackupFile } from "../../../server/directory/backup-file.ts";
import {
  discardRecoverySnapshot,
  discardRestore,
  forgetMember,
  moveDataAside,
  writeRecoverySnapshot,
} from "../../../server/directory/transitions.ts";
import { damageIn } from "../../../server/failures/damage.ts";
import type { MemberData } from "../../../server/member/booted.ts";
import { clusterDigest } from "../../continuous-backup/format/names.ts";
import { sourceOf } from "../../continuous-backup/restore/spool.ts";
import type { ReplicaSite } from "../../joining/recovery.contract.ts";
import { replay, saveBackup, writeFounder } from "../../offline/index.ts";
import { assertFoundedAsClaimed, assertWholeLogApplied } from "../protocol/invariants.ts";
import { type Claim, writeNotes } from "../replica/notes.ts";

const REPLAY_BYTES = 1024 * 1024;

type FounderSite = ReplicaSite & { readonly onProgress?: () => void };
type OwnFiles = Pick<MemberData, "storage" | "state">;

/** After damage it gives the claim up, so that the next recovery can take another source. */
export async function saveOwnData(site: FounderSite, claim: Claim, files: OwnFiles | undefined): Promise<void> {
  try {
    if (files !== undefined) {
      await applyWholeLog(site, files);
      assertWholeLogApplied(files.state.appliedIndex, files.storage.lastIndex());
      await writeRecoverySnapshot(site, (file) => saveBackup(files.state, file, withProgress(site)));
      const report = claim.report && { ...claim.report, revision: files.state.store.revision, index: files.state.appliedIndex };
      return await writeNotes(site.file, { claim: { ...claim, report, nextStep: "set-aside" } });
    }
  } catch (error) {
    if (damageIn(error) === undefined) throw error;
  }
  site.deps.logger.error({ generation: claim.generation.number }, "giving the recovery up, because this replica's data is damaged");
  await writeNotes(site.file, { claim: undefined });
}

/** The leader may have acknowledged entries that this member does not know to be committed. */
async function applyWholeLog(site: FounderSite, { storage, state }: OwnFiles): Promise<void> {
  const last = storage.lastIndex();
  async function* batches(): Parameters<typeof replay>[1] {
    while (state.appliedIndex < last) yield storage.entries(state.appliedIndex + 1, last + 1, REPLAY_BYTES);
  }
  await replay(state, batches(), { memberId: undefined, committed: last, defer: withProgress(site).defer });
}

export async function foundGeneration(site: FounderSite, claim: Claim): Promise<void> {
  const { config, deps, file } = site;
  const { generation, token, revision, term, aside } = claim;
  if (claim.nextStep === "set-aside" && aside !== undefined) {
    await moveDataAside(site, "kept", aside);
    await writeNotes(file, { claim: { ...claim, nextStep: "write" } });
  }
  await discardRestore(site);
  await writeCluster(site, claim);
  await forgetMember(site);
  if (claim.isUnrecorded === true && config.backupUrl !== undefined) await writeBackupFile(site, presumedAt(config.backupUrl));
  await file.update(({ id, clusters, lasting }) => ({ id, clusters, lasting, founding: token, recovery: { successor: generation } }));
  await discardRecoverySnapshot(site);
  deps.logger.info({ generation: generation.number, revision, term }, "recovered the cluster");
}

async function writeCluster(site: FounderSite, claim: Claim): Promise<void> {
  const [{ config }, deps] = [site, withProgress(site)];
  const { generation, token, peerUrls, revision, term, restoredFrom } = claim;
  const flags = { initialCluster: [{ name: config.name, urls: peerUrls }], initialAdvertisePeerUrls: peerUrls, initialClusterToken: token };
  const file = await deps.disk.open(recoverySnapshotPath(config.dataDirectory), { readOnly: true });
  try {
    const input = { source: await sourceOf(file), restoredFrom, generation: JSON.stringify(generation), revisionMin: revision, term };
    const founded = await writeFounder({ ...input, recovery: claim.report }, { ...config, ...deps, ...flags });
    assertFoundedAsClaimed({ cluster: clusterDigest(founded.clusterId), revision: founded.revision }, { ...generation, revision });
  } finally {
    await file.close();
  }
}

/** Long work yields to the event loop between its slices, and does not while its disk hangs. */
function withProgress({ deps, onProgress }: FounderSite): FounderSite["deps"] {
  const defer = (next: () => void): void => {
    onProgress?.();
    deps.defer(next);
  };
  return { ...deps, defer };
}
