/** Carries out the plan of a start. Each step can be repeated after a crash. */

import { assert } from "../../base/assert.ts";
import { hexId, type LogIndex, NO_MEMBER } from "../../base/ids.ts";
import { isReadFault } from "../../storage/backend/index.ts";
import { memberDirectory } from "../config/directories.ts";
import { prepareBackupFile } from "../directory/backup-file.ts";
import { foundingEntries } from "../directory/founding-log.ts";
import type { HealMarker } from "../directory/heal-marker.ts";
import { type Identity, IdentityFile } from "../directory/identity-file.ts";
import { discardRestore, endQuarantine, forgetMember, markQuarantine, markSpared, moveDataAside } from "../directory/transitions.ts";
import { FOUNDING_TERM, settledHistoryIdentity } from "../history-identity/history-identity.ts";
import { FOUNDED_EMPTY, randomHistoryIdentity } from "../history-identity/new-identity.ts";
import type { PendingRecovery } from "../member/add-ons.contract.ts";
import type { MemberData } from "../member/booted.ts";
import { peersOf } from "../member/peers.ts";
import { appendDurably, type DataFiles, type OpenFiles } from "./data-files.ts";
import { nameOf, type Plan, type PlanOf } from "./decide.ts";
import { soleMemberLog } from "./force-new-cluster.ts";
import type { Directory } from "./inspect.ts";
import type { BootstrapOptions } from "./options.ts";

interface Site extends BootstrapOptions {
  readonly directory: Directory;
  readonly files: DataFiles;
  readonly recovery: PendingRecovery | undefined;
}

export async function execute(
  plan: Exclude<Plan, { kind: "wait" | "prepare" }>,
  site: Site,
): Promise<MemberData | "inspect-again" | "take-over"> {
  site.deps.logger.debug({ plan: nameOf(plan) }, "executing the start plan");
  switch (plan.kind) {
    case "reject":
      throw plan.error;
    case "take-over":
      return "take-over";
    case "clear":
      await (plan.leftovers === "restore" ? discardRestore(site) : forgetMember(site));
      return "inspect-again";
    case "recover":
      await recover(site, plan);
      return "inspect-again";
    case "found":
      return found(site, plan);
    case "join":
      return join(site, plan);
    case "heal":
      return heal(site, plan);
    case "restart":
      return restart(site, plan);
    case "force":
      return force(site, plan);
    default:
      return plan satisfies never;
  }
}

async function recover({ recovery, files, directory: { owner } }: Site, { step }: PlanOf<"recover">): Promise<void> {
  if (step === "begin") return;
  assert(recovery !== undefined, "the plan continues a recovery that has not begun");
  if (step === "found") return recovery.found();
  await recovery.save(step === "save" && owner !== undefined ? await files.useOrCreate(owner) : undefined);
  await files.close();
}

async function found(site: Site, { identity }: PlanOf<"found">): Promise<MemberData> {
  const files = await site.files.useOrCreate(identity);
  const entries = foundingEntries(identity.members.map((member) => ({ ...member, name: "" })));
  await appendDurably(files, entries, { term: FOUNDING_TERM, vote: NO_MEMBER, commit: entries.length });
  site.deps.logger.info(idsOf(identity), "starting local member");
  return memberData(site, files, { ...identity, history: FOUNDED_EMPTY }, { fresh: true });
}

async function join(site: Site, { identity, marker }: PlanOf<"join">): Promise<MemberData> {
  if (marker !== undefined) return quarantine(site, marker);
  const files = await site.files.useOrCreate(identity);
  site.deps.logger.info(idsOf(identity), "starting local member");
  return memberData(site, files, identity, { fresh: true });
}

async function heal(site: Site, { marker, damage }: PlanOf<"heal">): Promise<MemberData> {
  const { logger } = site.deps;
  const { reason, identity } = marker;
  if (damage !== undefined) {
    logger.error(
      { reason, "local-member-id": hexId(identity.memberId) },
      "the data of this member is damaged; the other members will heal it, and until then it neither votes nor serves",
    );
  } else if (site.directory.marker === undefined && !site.config.inMemory) {
    logger.error({ reason }, "this member has lost data or was rolled back; it neither votes nor serves until it is healed");
  }
  return quarantine(site, marker).catch((failure: unknown) => {
    // A disk that fails writes too has more than a bad sector, and the restart is retried.
    throw isReadFault(damage) && (failure as NodeJS.ErrnoException).code === "EIO" ? damage?.cause : failure;
  });
}

/** The marker is durable before anything is moved or created, so a crash resumes with it. */
async function quarantine(site: Site, marker: HealMarker): Promise<MemberData> {
  const { memberId, clusterId, members, history, spared } = marker.identity;
  if (marker !== site.directory.marker) await markQuarantine(site, marker);
  if (marker.phase === "set-aside") {
    await site.files.close();
    await moveDataAside(site, marker.aside ?? "damaged", marker.attempt);
  }
  const files = await site.files.useOrCreate(marker.identity);
  if (marker.phase === "set-aside") await markQuarantine(site, { ...marker, phase: "healing" });
  const { membership } = files.state;
  const listed = membership.get(memberId) === undefined ? members : membership.list();
  const identity = { memberId, clusterId, members: listed, history: settledHistoryIdentity(history), spared };
  return memberData(site, files, identity, { healing: marker.reason });
}

async function restart(site: Site, { identity, lostWrites }: PlanOf<"restart">): Promise<MemberData> {
  const { logger } = site.deps;
  const files = await site.files.useOrCreate(identity);
  if (lostWrites !== undefined)
    logger.error(
      { reason: lostWrites, revision: files.state.store.revision },
      "continuing from the store; any writes after its revision are lost",
    );
  // An old data directory has them only in the identity file.
  await recordSpared(site, identity);
  logger.info(positionOf(identity, files), "restarting local member");
  return memberData(site, files, identity, {});
}

async function force(site: Site, { identity, running }: PlanOf<"force">): Promise<MemberData> {
  const { deps } = site;
  if (running !== undefined) {
    deps.logger.error(
      { running, advice: "Stop them if this member has the right data. Otherwise stop this member, and replace it in their cluster" },
      "--force-new-cluster splits a running cluster: the other members have a quorum and continue without this one",
    );
  }
  const files = await site.files.useOrCreate(identity);
  // First, because the next start applies the removals even if this one crashes. Existing
  // records are repeated, in case their process was killed before its fsync.
  await markSpared(site, identity.spared ?? []);
  const soleMemberFrom = await removeOthers(site, files, identity);
  deps.logger.info(positionOf(identity, files), soleMemberFrom > 0 ? "forcing restart member" : "restarting local member");
  const data = await memberData(
    site,
    files,
    { ...alone(identity), history: randomHistoryIdentity(deps.random, identity.history) },
    { soleMemberFrom },
  );
  // A quarantine ends only when the removal of the other members is durable.
  if (site.directory.marker !== undefined) await endQuarantine(site);
  return data;
}

function recordSpared(site: Site, { spared = [] }: Identity): Promise<void> {
  const missing = spared.filter((id) => !site.directory.spared.includes(id));
  return markSpared(site, missing);
}

/** Returns the index at which this member is the only one, or 0 if it already is. */
async function removeOthers({ config, deps: { logger } }: Site, files: OpenFiles, { memberId }: Identity): Promise<LogIndex> {
  const { storage, state } = files;
  const { hardState } = storage.initialState();
  const from = state.appliedIndex + 1;
  const log = soleMemberLog({
    memberId,
    peerUrls: config.initialAdvertisePeerUrls,
    term: hardState.term + 1,
    applied: { index: state.appliedIndex, confState: state.confState, membership: state.membership },
    entries: from > storage.lastIndex() ? [] : storage.entries(from, storage.lastIndex() + 1, Number.MAX_SAFE_INTEGER),
    commit: hardState.commit,
  });
  if (log === undefined) {
    logger.info({}, "--force-new-cluster has nothing to do: this is already the only member");
    return 0;
  }
  const last = log.entries.at(-1);
  assert(last !== undefined, "--force-new-cluster produced no log entries");
  logger.warn(
    { "commit-index": hardState.commit, "last-index": storage.lastIndex(), removed: log.removed.map(hexId) },
    "committing the whole log and removing all other members (--force-new-cluster); never start those members again",
  );
  await appendDurably(files, log.entries, { term: hardState.term + 1, vote: memberId, commit: last.index });
  return last.index;
}

/** The last step of every plan that starts the member: it brings the identity file up to date. */
async function memberData(
  site: Site,
  files: OpenFiles,
  identity: Identity,
  how: Partial<Pick<MemberData, "fresh" | "healing" | "soleMemberFrom">>,
): Promise<MemberData> {
  const { config, directory } = site;
  const { disk, logger } = site.deps;
  const { memberId, clusterId, members, history, spared } = identity;
  await prepareBackupFile(site, { hasRun: directory.identity !== undefined, isForced: how.soleMemberFrom !== undefined });
  const walId = config.inMemory ? undefined : await disk.fileId?.(config.walDirectory);
  const file = config.inMemory
    ? undefined
    : new IdentityFile(disk, memberDirectory(config), logger, { ...identity, walId }, directory.identity);
  if (members.length > 0) file?.update(members);
  await file?.settled();
  const peers = peersOf(members, memberId);
  const usual = { fresh: false, healing: undefined, soleMemberFrom: 0 };
  return { ...files, ...usual, ...how, memberId, clusterId, peers, identity: file, historyIdentity: history, spared };
}

function alone(identity: Identity): Identity {
  const own = identity.members.filter(({ id }) => id === identity.memberId);
  return { ...identity, members: own.map((member) => ({ ...member, isLearner: false })) };
}

function idsOf({ clusterId, memberId }: Identity): Record<string, string> {
  return { "cluster-id": hexId(clusterId), "local-member-id": hexId(memberId) };
}

function positionOf(identity: Identity, { storage, state }: OpenFiles): Record<string, string | number> {
  return { ...idsOf(identity), "commit-index": storage.initialState().hardState.commit, "applied-index": state.appliedIndex };
}
