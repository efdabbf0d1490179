/**
 * Checks whether a replica's data from before a recovery (`kept-N`) has writes that the new cluster
 * lacks.
 */
import type { KeptWrites, LastRecovery } from "../../../api/diagnostics.contract.ts";
import { shellWord } from "../../../base/text/shell-word.ts";
import { dataPathsOf } from "../../../server/config/directories.ts";
import { asideNames, nextAttempt } from "../../../server/directory/set-aside.ts";
import type { ServingMember } from "../../../server/wiring/add-ons.ts";
import type { ReplicaSite } from "../../joining/recovery.contract.ts";
import { isSameCluster } from "../protocol/generation.ts";
import { type KeptData, lastingNotesOf, writeLastingNotes } from "./notes.ts";

const KEPT_MAX = 16;

/** For a superseded member, whose data is still in place. @throws the disk's error */
export async function noteKeptData({ config, deps, file }: ReplicaSite, member: ServingMember, cluster: string): Promise<void> {
  const aside = nextAttempt(await asideNames(deps.disk, dataPathsOf(config)), "kept");
  const { appliedIndex, store, auth } = member.state;
  const { last: lastIndex, lastTerm } = member.consensus.log;
  const data = { aside, cluster, revision: store.revision, appliedIndex, lastIndex, lastTerm, authRevision: auth.revision };
  const earlier = (lastingNotesOf(file).kept ?? []).filter((one) => one.aside !== aside);
  if (member.shutdown.stopped === undefined) await writeLastingNotes(file, { kept: [...earlier, data].slice(-KEPT_MAX) });
}

/** For a member that has caught up. Returns the new findings. @throws the disk's error */
export async function judgeKeptData(site: ReplicaSite, { state }: ServingMember): Promise<KeptWrites[]> {
  const { kept = [] } = lastingNotesOf(site.file);
  const known = kept.filter(({ verdict }) => verdict !== undefined);
  if (known.length === kept.length) return [];
  const judged = kept
    .filter((one) => !known.includes(one))
    .map((one) => ({ ...one, verdict: verdictOn(one, state.lastRecovery, state.auth.revision) }));
  const found = judged.filter(({ verdict }) => verdict !== undefined);
  await writeLastingNotes(site.file, { kept: [...known, ...found] });
  return keptWritesOf(site, found);
}

/** Only for the folders that still exist. */
export async function keptWritesOf({ config, deps, file }: ReplicaSite, kept = lastingNotesOf(file).kept ?? []): Promise<KeptWrites[]> {
  const { member, wal } = dataPathsOf(config);
  const findings: KeptWrites[] = [];
  for (const { aside, verdict } of kept) {
    const path = `${member}/kept-${aside}`;
    if (verdict === undefined || !(await deps.disk.exists(path))) continue;
    const walFlag = wal.startsWith(`${member}/`) ? "" : ` --wal-dir ${shellWord(`${wal}/kept-${aside}`)}`;
    const command = `mkdir old && cp -R ${shellWord(path)} old/member && holdfastutl salvage old.db --data-dir old${walFlag}`;
    findings.push({ summary: `${path} ${verdict}`, command });
  }
  return findings;
}

/** Undefined if the cluster has all of that data. `authRevision` is the cluster's. */
export function verdictOn(kept: KeptData, source: LastRecovery | undefined, authRevision: number): string | undefined {
  const { cluster, revision, appliedIndex, lastIndex, lastTerm } = kept;
  // That operator has confirmed the loss, and an empty log has nothing to lose.
  if (source?.loss === "chosen" || lastIndex === 0) return undefined;
  if (source?.cluster === undefined || source.revision === undefined || !isSameCluster(source.cluster, cluster))
    return `may have writes that the cluster lacks, up to revision ${revision}`;
  // After a later election, the same revisions may stand for other writes.
  const { term = lastTerm, committedRevision = source.revision } = source.log ?? {};
  const mayDiffer = lastTerm > term;
  if (mayDiffer && Math.min(revision, source.revision) > committedRevision)
    return `may have writes that the cluster lacks: revisions ${committedRevision + 1} to ${revision}`;
  if (revision > source.revision) return `has writes that the cluster lacks: revisions ${source.revision + 1} to ${revision}`;
  if (kept.authRevision > authRevision) return "has changes of users or roles that the cluster lacks";
  // Another member may have acknowledged entries that this one has not applied.
  return lastIndex > Math.max(appliedIndex, mayDiffer ? 0 : (source.index ?? 0))
    ? "may have writes that the cluster lacks, at the end of its log"
    : undefined;
}
