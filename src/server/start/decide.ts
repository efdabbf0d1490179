/**
 * The startup decision: a pure function from the settings, the directory and the peers' responses
 * to a plan. src/server/start/startup.md has the same rules as a table.
 *
 * Invariants, which decide.test.ts checks for every combination of inputs:
 * - Only a directory without a member's data founds a cluster or joins by log.
 * - A member with a backup founds a cluster only on an operator's word.
 * - A member that may have lost acknowledged data does not vote among others before it is healed,
 *   unless it runs with `--unsafe-no-fsync`.
 * - Data is set aside only if the other voters are a quorum, a leader has admitted the member, or
 *   the member has won a recovery.
 * - A member never reports their removal to members that it was forced beside. The report would stop
 *   their healthy quorum. It reports all other removals.
 */

import type { MemberRecord } from "../../api/member-change.ts";
import type { MemberId } from "../../base/ids.ts";
import { LACKS_BACKUP } from "../../base/no-backup.ts";
import type { ServerConfig } from "../config/config.ts";
import { clusterIdOf } from "../config/ids.ts";
import { admissionMarker, type HealMarker, NEW_MEMBER } from "../directory/heal-marker.ts";
import { type Identity, isHealable, othersOf } from "../directory/identity-file.ts";
import { nextAttempt } from "../directory/set-aside.ts";
import { BootstrapError, DataDamagedError } from "../failures/bootstrap-error.ts";
import { FOUNDING_TERM, settledHistoryIdentity } from "../history-identity/history-identity.ts";
import type { Placement } from "../member/add-ons.contract.ts";
import { configuredMembers, ownEntry } from "./initial-cluster.ts";
import type { Question, Responses } from "./inquiry.ts";
import type { Directory, OpenData } from "./inspect.ts";
import type { PreparationStep } from "./preparation.ts";
import * as errors from "./rejections.ts";
import { hasStarted, type RemoteMembers } from "./running-members.ts";

export interface Settings {
  readonly config: ServerConfig;
  /** The member can request its admission from a running cluster. */
  readonly canApply: boolean;
  /** It has a backup, so only `holdfastutl init` lets it found a cluster. */
  readonly isGated: boolean;
  /** The initial cluster comes from DNS or from a discovery service. */
  readonly discovers: boolean;
  /** Failed reads have stopped the member repeatedly. */
  readonly suspectsDisk: boolean;
}

export type Plan =
  /** Decide again when this question has its response. */
  | { readonly kind: "wait"; readonly question: Question }
  /** Decide again after this step. */
  | { readonly kind: "prepare"; readonly step: PreparationStep }
  | { readonly kind: "reject"; readonly error: Error }
  // These three change the directory, which is then inspected again.
  | { readonly kind: "take-over" }
  | { readonly kind: "clear"; readonly leftovers: "restore" | "former-member" }
  | { readonly kind: "recover"; readonly step: "begin" | "save" | "give-up" | "found" }
  | { readonly kind: "found"; readonly identity: Identity }
  /** With a marker, the member waits in quarantine for a snapshot. Otherwise it gets the log. */
  | { readonly kind: "join"; readonly identity: Identity; readonly marker?: HealMarker }
  | { readonly kind: "heal"; readonly marker: HealMarker; readonly damage?: Error }
  /** `lostWrites` says why the store is used without the end of its WAL. */
  | { readonly kind: "restart"; readonly identity: Identity; readonly lostWrites?: string | undefined }
  /** `running` names the other voters if they are still a quorum. */
  | { readonly kind: "force"; readonly identity: Identity; readonly running: readonly string[] | undefined };

export type PlanOf<Kind> = Extract<Plan, { kind: Kind }>;

export type PlanName =
  Exclude<Plan["kind"], "clear" | "recover"> | `clear ${PlanOf<"clear">["leftovers"]}` | `recover ${PlanOf<"recover">["step"]}`;

export function nameOf(plan: Plan): PlanName {
  return plan.kind === "clear" ? `clear ${plan.leftovers}` : plan.kind === "recover" ? `recover ${plan.step}` : plan.kind;
}

interface Facts extends Settings {
  readonly directory: Directory;
  readonly responses: Responses;
}

const wait = (question: Question): Plan => ({ kind: "wait", question });
const prepare = (step: PreparationStep): Plan => ({ kind: "prepare", step });
const reject = (error: Error): Plan => ({ kind: "reject", error });

export function decide(settings: Settings, directory: Directory, responses: Responses): Plan {
  try {
    return anyStart({ ...settings, directory, responses });
  } catch (error) {
    // `--initial-cluster` is validated where it is needed, because a restart ignores it.
    if (error instanceof BootstrapError) return reject(error);
    throw error;
  }
}

function anyStart(facts: Facts): Plan {
  const { config, directory } = facts;
  const { identity, marker, data } = directory;
  if (directory.hasEtcdFiles) return { kind: "take-over" };
  if (directory.recovery !== undefined) {
    const isUsable = data.kind === "open" && data.mixed === undefined && data.gap?.kind !== "store-behind";
    return { kind: "recover", step: directory.recovery === "save" && !isUsable ? "give-up" : directory.recovery };
  }
  if (directory.interruptedRestore !== undefined)
    return directory.interruptedRestore === "member" ? { kind: "clear", leftovers: "restore" } : reject(errors.interruptedRestore(config));
  const replaced = replacedByScript(facts);
  if (replaced !== undefined) return replaced;
  if (marker !== undefined) return inQuarantine(facts, marker);
  if (identity?.fork !== undefined && !config.forceNewCluster) return reject(errors.otherHistory(identity.fork, identity.memberId));
  if (data.kind === "no-log")
    return identity === undefined ? withoutData(facts, data.store) : damaged(facts, identity, errors.missingLog(config));
  if (data.kind === "damaged") return damaged(facts, identity, data.error);
  if (identity !== undefined && !config.forceNewCluster && (facts.suspectsDisk || data.kind === "unreadable")) {
    const { badSector } = facts.responses;
    if (badSector === undefined) return wait({ for: "badSector", identity });
    if (badSector !== null) return damaged(facts, identity, badSector);
  }
  return data.kind === "open" ? withData(facts, data) : reject(errors.notOpened(data));
}

/**
 * Scripts replace a member by emptying `member/snap` and `member/wal`, which hold all of etcd's
 * state. That leaves the files that name the former member. It gives up its ID only if the cluster no
 * longer lists it. The cluster ID is not compared, because scripts do this after a restore too.
 */
function replacedByScript({ config, directory: { data, marker, identity }, responses }: Facts): Plan | undefined {
  const former = marker === "unreadable" ? undefined : (marker?.identity ?? identity);
  if (former === undefined || data.kind !== "no-log" || data.store !== "none") return undefined;
  if (config.initialClusterState !== "existing" || applies(config)) return undefined;
  if (responses.clusterToJoin === undefined) return wait({ for: "clusterToJoin", config });
  const members = responses.clusterToJoin?.members ?? [];
  const isReplaced = members.some(({ clientUrls }) => clientUrls.length === 0) && !members.some(({ id }) => id === former.memberId);
  return isReplaced ? { kind: "clear", leftovers: "former-member" } : undefined;
}

// -- an empty directory --

/** A replica or a standby finds its place by the join protocol. */
function applies({ standby, isReplica }: ServerConfig): boolean {
  return standby === true || isReplica === true;
}

function withoutData(facts: Facts, store: string): Plan {
  const { config, discovers, responses } = facts;
  if (store === "partial") return reject(errors.partialStore(config));
  if (store === "used") return reject(errors.storeWithoutLog(config));
  if (applies(config)) return applicant(facts);
  if (discovers && responses.initialCluster === undefined) return prepare({ action: "register" });
  const listed = { ...facts, config: { ...config, initialCluster: responses.initialCluster ?? config.initialCluster } };
  return config.initialClusterState === "existing" ? addedMember(listed) : founder(listed);
}

function applicant({ responses: { placement } }: Facts): Plan {
  if (placement === undefined) return prepare({ action: "apply" });
  if (placement.outcome === "join") return join(placement);
  if (placement.outcome === "recover") return { kind: "recover", step: "begin" };
  return { kind: "found", identity: foundingIdentity(placement.config) };
}

function join({ identity, byLog }: Pick<Extract<Placement, { outcome: "join" }>, "identity" | "byLog">): Plan {
  if (!byLog) return { kind: "join", identity, marker: admissionMarker(identity) };
  const { memberId, clusterId, members } = identity;
  return { kind: "join", identity: { memberId, clusterId, members } };
}

function foundingIdentity(config: ServerConfig): Identity {
  const members = configuredMembers(config);
  return { memberId: ownEntry(config, members).id, clusterId: clusterIdOf(members.map(({ id }) => id)), members };
}

function peerUrlsOf(identity: Identity): string[] {
  return othersOf(identity).flatMap(({ peerUrls }) => peerUrls);
}

/** `--initial-cluster-state new`. */
function founder(facts: Facts): Plan {
  const { config, responses } = facts;
  const identity = foundingIdentity(config);
  const urls = peerUrlsOf(identity);
  if (responses.urlMismatch === undefined) return wait({ for: "urlMismatch", config });
  if (responses.urlMismatch !== null) return reject(new BootstrapError(responses.urlMismatch));
  const remote = responses.runningCluster;
  if (remote === undefined) return wait({ for: "runningCluster", urls });
  if (remote === null)
    return facts.isGated && responses.mayFound !== true ? prepare({ action: "await-init", config, urls }) : { kind: "found", identity };
  const own = remote.members.find(({ id }) => id === identity.memberId);
  if (own !== undefined && hasStarted(own, remote)) return emptied(facts, own.id, remote);
  if (remote.clusterId !== identity.clusterId) return reject(errors.otherCluster(urls, remote, identity));
  // Replaced founders that lose their disks must not found the cluster a second time.
  if (own === undefined && config.autopilot === true && facts.canApply) return applicant(facts);
  // The other founders may have been restored from the backup, so this one must not claim an empty history.
  return facts.isGated ? join({ identity, byLog: true }) : { kind: "found", identity };
}

/** `--initial-cluster-state existing`. */
function addedMember(facts: Facts): Plan {
  const { config, responses } = facts;
  const configured = configuredMembers(config);
  const { name } = ownEntry(config, configured);
  const remote = responses.clusterToJoin;
  if (remote === undefined) return wait({ for: "clusterToJoin", config });
  if (remote === null) return reject(errors.noClusterToJoin());
  if (remote.hasBackup === true && config.backupUrl === undefined) return reject(new BootstrapError(LACKS_BACKUP));
  const members = responses.matchedMembers;
  if (members === undefined) return wait({ for: "matchedMembers", configured, remote });
  const own = members.find((member) => member.name === name) as MemberRecord;
  const identity = { memberId: own.id, clusterId: remote.clusterId, members };
  if (!remote.members.some((member) => member.id === own.id && hasStarted(member, remote))) return join({ identity, byLog: true });
  // It would have published its client URLs, so its name is from a restore of the other members.
  // The quarantine keeps this safe even if it once ran without client URLs.
  const isNamedByRestore = own.clientUrls.length === 0 && config.advertiseClientUrls.length > 0;
  return isNamedByRestore && isHealable(identity) ? join({ identity, byLog: false }) : emptied(facts, own.id, remote);
}

/**
 * The cluster knows this member as started, but it has no data
 * (test/failure-catalogue.md: BM11). That is normal for a member in memory. An empty
 * directory is more often the wrong one. Autopilot waits for its threshold, and then replaces it.
 */
function emptied(facts: Facts, memberId: MemberId, { clusterId, members }: RemoteMembers): Plan {
  const { inMemory, autopilot } = facts.config;
  const identity = { memberId, clusterId, members };
  if (!isHealable(identity)) return reject(errors.alreadyBootstrapped(memberId));
  if (inMemory) return healInPlace(identity, "the member keeps its data in memory and was restarted");
  return autopilot === true && facts.canApply ? applicant(facts) : reject(errors.alreadyBootstrapped(memberId));
}

// -- a WAL and a store that open --

function withData(facts: Facts, data: OpenData): Plan {
  const { config, directory, responses } = facts;
  const known = directory.identity;
  const { memberId, clusterId, gap, founded } = data;
  if (data.mixed !== undefined) return reject(new BootstrapError(data.mixed));
  if (data.isUntouched && config.initialClusterState === "new" && known === undefined) {
    // The first start crashed after it had created the WAL. Nothing was acknowledged.
    const identity = foundingIdentity(config);
    return identity.memberId === memberId && identity.clusterId === clusterId ? { kind: "found", identity } : reject(errors.otherFlags());
  }
  // A member that joined but has applied nothing yet takes the membership from its identity file.
  const members = data.members.length > 0 ? data.members : (known?.members ?? []);
  const foreign = errors.foreignData(config, members, memberId);
  if (foreign !== undefined) return reject(foreign);
  const history = founded ?? known?.history;
  const identity = { memberId, clusterId, members, history, spared: sparedIn(directory, known) };
  if (gap?.kind === "store-behind") return damaged(facts, known, errors.logGap(gap));
  if (config.forceNewCluster) return forced(facts, identity);
  let lostWrites: string | undefined;
  if (gap !== undefined && !config.unsafeNoFsync) {
    // A file copy of a running member looks like this. Its store stays in place until it is healed,
    // so that `--force-new-cluster` can use it if all members are copies.
    const reason = gap.kind === "log-outdated" ? errors.outdatedLogText(gap) : undefined;
    if (reason !== undefined && isHealable(identity)) return healInPlace({ ...identity, walId: known?.walId }, reason);
    // A single node continues only on a copy. If its own WAL is outdated, its disk has lost writes.
    if (reason === undefined || othersOf(identity).length > 0 || !data.isCopy) return damaged(facts, known, errors.logGap(gap));
    lostWrites = reason;
  }
  if (founded !== undefined) {
    const remote = responses.runningCluster;
    if (remote === undefined) return wait({ for: "runningCluster", urls: peerUrlsOf(identity) });
    const replacedData = remote === null ? undefined : errors.replacedFounder(identity, remote);
    if (replacedData !== undefined) return reject(replacedData);
    // Each replica may have been restored as the only member, and only one of them may found.
    if (config.isReplica === true && members.length === 1) {
      const { placement } = responses;
      if (placement === undefined) return prepare({ action: "apply", restored: founded.origin });
      if (placement.outcome === "join")
        return { kind: "join", identity: placement.identity, marker: admissionMarker(placement.identity, "kept", directory.asides) };
    }
  }
  return { kind: "restart", identity, lostWrites };
}

/** Either of the two records is enough. */
function sparedIn({ spared }: Directory, known: Identity | undefined): readonly MemberId[] | undefined {
  const all = [...new Set([...(known?.spared ?? []), ...spared])];
  return all.length === 0 ? undefined : all;
}

/**
 * The flag may have been left in a unit file. Members that are still a quorum would learn of their
 * removal and exit, with writes that this member lacks, so they are spared. All others are notified,
 * so that they cannot revive the old cluster when they return.
 */
function forced({ responses: { quorum } }: Facts, identity: Identity): Plan {
  if (quorum === undefined) return wait({ for: "quorum", identity });
  const spared = quorum === null ? identity.spared : [...(identity.spared ?? []), ...quorum.others];
  return { kind: "force", identity: { ...identity, spared }, running: quorum?.running };
}

// -- lost data --

function healInPlace(identity: Identity, reason: string): Plan {
  const settled = { ...identity, history: settledHistoryIdentity(identity.history) };
  return { kind: "heal", marker: { identity: settled, reason, attempt: 0, phase: "healing" } };
}

function inQuarantine(facts: Facts, marker: HealMarker | "unreadable"): Plan {
  const { config, directory } = facts;
  const { data } = directory;
  if (data.kind === "unreadable") return reject(data.error);
  const keptItsData = marker !== "unreadable" && marker.attempt === 0 && data.kind === "open";
  if (config.forceNewCluster)
    return keptItsData && data.appliedTerm > FOUNDING_TERM ? withData(facts, data) : reject(errors.forcedWhileHealing(config));
  // Without a readable marker, the files may be either the damaged ones or the new ones.
  if (marker === "unreadable")
    return damaged(facts, directory.identity, new DataDamagedError("this member's healing marker file is damaged"));
  const resume: Plan = marker.reason === NEW_MEMBER ? { kind: "join", identity: marker.identity, marker } : { kind: "heal", marker };
  if (marker.phase === "set-aside") return resume;
  if (data.kind === "no-log") return damaged(facts, marker.identity, errors.missingLog(config));
  if (data.kind === "damaged") return damaged(facts, marker.identity, data.error);
  if (data.kind !== "open") return reject(errors.notOpened(data));
  const { gap } = data;
  // A member that keeps its store may have crashed before its WAL got the snapshot marker.
  const isUsable =
    gap === undefined || (gap.kind !== "store-behind" && config.unsafeNoFsync) || (gap.kind === "log-outdated" && keptItsData);
  return isUsable ? resume : damaged(facts, marker.identity, errors.logGap(gap));
}

/** The member sets its data aside, and the others heal it (docs/internals/adr/0004-healing.md). */
function damaged({ config, directory }: Facts, known: Identity | undefined, damage: Error): Plan {
  const { owner, asides } = directory;
  if (config.forceNewCluster) return reject(errors.forcedOnDamage(config, damage));
  const ids = owner ?? known;
  if (ids === undefined) return reject(errors.unidentified(config, damage));
  if (known !== undefined && (ids.memberId !== known.memberId || ids.clusterId !== known.clusterId))
    return reject(errors.twoMembers(ids, known, damage));
  const identity: Identity = {
    memberId: ids.memberId,
    clusterId: ids.clusterId,
    members: known?.members ?? configuredMembers(config),
    history: settledHistoryIdentity(known?.history),
    spared: sparedIn(directory, known),
  };
  if (!isHealable(identity)) return reject(errors.notHealable(config, identity, damage));
  return { kind: "heal", marker: { identity, reason: damage.message, attempt: nextAttempt(asides), phase: "set-aside" }, damage };
}
