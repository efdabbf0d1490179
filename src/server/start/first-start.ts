/** Starts a member that has no data: it creates a cluster or joins a running one. */

import { encodeMemberChange, type MemberRecord } from "../../api/member-change.ts";
import type { Backend } from "../../backend/index.ts";
import { assert } from "../../base/assert.ts";
import { hexId, type MemberId, NO_MEMBER } from "../../base/ids.ts";
import { NO_MEMORY } from "../../base/memory-gauge.ts";
import { type Entry, encodeConfChange, type HardState } from "../../raft/index.ts";
import type { WalContents, WriteAheadLog } from "../../wal/index.ts";
import { ServerStorage } from "../consensus/raft-storage.ts";
import { FOUNDED_EMPTY } from "../history-identity/new-identity.ts";
import { markAdmitted } from "../joining/admitted-start.ts";
import { untilPlaced } from "../joining/applicant.ts";
import type { State } from "../state/state.ts";
import { advertisedUrlsMismatch } from "./advertised-urls.ts";
import type { BootstrapOptions, MemberData } from "./booted.ts";
import { BootstrapError } from "./bootstrap-error.ts";
import { bootedToHeal } from "./damaged-start.ts";
import { FoundingRestore } from "./founding-restore.ts";
import { isHealable } from "./heal.ts";
import { clusterIdOf } from "./identity.ts";
import { type Identity, identityFromJson } from "./identity-file.ts";
import { configuredMembers, matchMembers, newClusterToken, ownEntry, peersOf, replicaFlags } from "./initial-cluster.ts";
import { appendToWal, createWal, openFresh, writeIdentity } from "./open-data.ts";
import { type FetchMembers, hasFormed, hasStarted, newestMembers, type RemoteMembers } from "./running-members.ts";
import { alreadyBootstrapped } from "./start-checks.ts";

/** Timeouts for querying running members when creating and when joining a cluster, as in etcd. */
const PROBE_MS = 1000;
const JOIN_MS = 10_000;

/** "restored": the directories now hold a founder with the data of the backup. */
type FirstStart = MemberData | "restored";

/** Creates a new cluster or joins a running one, when there is no WAL yet. */
export async function firstStart(options: BootstrapOptions): Promise<FirstStart> {
  const { config, discoverCluster } = options;
  if (config.standby === true || config.replica !== undefined) return startAsApplicant(options);
  const initialCluster = discoverCluster === undefined ? config.initialCluster : await discoverCluster();
  const complete = { ...options, config: { ...config, initialCluster } };
  return config.initialClusterState === "existing" ? joinExisting(complete) : createNew(complete);
}

/** A replica or a standby finds its place by the join protocol. */
async function startAsApplicant(options: BootstrapOptions): Promise<FirstStart> {
  const { config, deps, restorer } = options;
  // This rejects a store without a log, before the cluster is changed.
  await (await openFresh(options)).state.close();
  const restore = restorer && new FoundingRestore(options, replicaFlags(config, newClusterToken(config, deps)), restorer);
  const placement = await untilPlaced(options, { prepare: restore && (() => restore.prepare()) });
  if (placement.outcome === "found") {
    if ((await restore?.commit()) === true) return "restored";
    return createNew({ ...options, config: replicaFlags(config, placement.token), restorer: undefined });
  }
  await restore?.discard();
  const identity = identityFromJson(placement.identity);
  return placement.byLog === true ? startAdded(options, identity) : startInQuarantine(options, identity);
}

async function startInQuarantine(options: BootstrapOptions, identity: Identity): Promise<MemberData> {
  const { backend, state } = await openFresh(options);
  try {
    const marker = await markAdmitted(options, identity);
    return await bootedToHeal(options, { wal: await createWal(options, identity), storage: new ServerStorage(), backend, state }, marker);
  } catch (error) {
    await state.close();
    throw error;
  }
}

async function createNew(options: BootstrapOptions): Promise<FirstStart> {
  const { config, deps } = options;
  const members = configuredMembers(config);
  const own = ownEntry(config, members);
  const mismatch = await advertisedUrlsMismatch(config, { clock: deps.clock, resolveHost: deps.resolveHost });
  if (mismatch !== undefined) throw new BootstrapError(mismatch);
  const clusterId = clusterIdOf(members.map((member) => member.id));
  const others = members.filter((member) => member.id !== own.id).flatMap((member) => member.peerUrls);
  const remote = (await runningCluster(options, others)) ?? (await restoreUnlessRunning(options, others));
  if (remote === "restored") return remote;
  if (remote?.members.some((member) => member.id === own.id && hasStarted(member, remote))) return rejoinEmpty(options, own.id, remote);
  // Replaced founders that lose their disks must not found the cluster a second time.
  const isReplaced = remote?.clusterId === clusterId && !remote.members.some((member) => member.id === own.id);
  if (isReplaced && config.autopilot === true && options.joinClient.hasNetwork) return startAsApplicant(options);
  if (remote !== undefined && remote.clusterId !== clusterId) {
    throw new BootstrapError(
      `cluster ID mismatch: the members at ${others.join(",")} belong to cluster ${hexId(remote.clusterId)}, but this configuration creates ` +
        `cluster ${hexId(clusterId)}: check --initial-cluster and --initial-cluster-token, or add this member with "member add" and ` +
        "start it with --initial-cluster-state existing",
    );
  }
  const metadata = { memberId: own.id, clusterId };
  // The other founders may have restored the backup, so this one must not claim an empty history.
  if (remote !== undefined && options.restorer !== undefined) return startAdded(options, { ...metadata, members });
  const { backend, state } = await openFresh(options);
  let wal: WriteAheadLog | undefined;
  try {
    wal = await createWal(options, metadata);
    const storage = await beginLog(wal, members);
    deps.logger.info({ "cluster-id": hexId(clusterId), "local-member-id": hexId(own.id) }, "starting local member");
    const history = FOUNDED_EMPTY;
    const identity = await writeIdentity(options, { ...metadata, members, history, exemptReserve: NO_MEMORY }, undefined);
    const peers = peersOf(members, own.id);
    return {
      ...metadata,
      wal,
      storage,
      state,
      backend,
      peers,
      fresh: true,
      identity,
      historyIdentity: history,
      healing: undefined,
      soleMemberFrom: 0,
    };
  } catch (error) {
    await wal?.close();
    await backend.close();
    throw error;
  }
}

/** Each founder restores the same state, unless the others form the cluster first. */
async function restoreUnlessRunning(options: BootstrapOptions, others: readonly string[]): Promise<RemoteMembers | "restored" | undefined> {
  if (options.restorer === undefined) return undefined;
  // This rejects a store without a log, which the restore would overwrite.
  await (await openFresh(options)).state.close();
  const restore = new FoundingRestore(options, options.config, options.restorer);
  for (;;) {
    const isPrepared = await restore.prepare();
    const remote = await runningCluster(options, others);
    if (remote !== undefined) return restore.discard().then(() => remote);
    if (isPrepared) return (await restore.commit()) ? "restored" : undefined;
  }
}

/** Completes a first start that crashed after it had created the WAL. */
export async function finishFounding(
  options: BootstrapOptions,
  opened: { wal: WriteAheadLog; contents: WalContents; backend: Backend; state: State },
): Promise<MemberData> {
  const members = configuredMembers(options.config);
  const own = ownEntry(options.config, members);
  const { memberId, clusterId } = opened.contents.metadata;
  if (own.id !== memberId || clusterIdOf(members.map((member) => member.id)) !== clusterId) {
    throw new BootstrapError("the data directory was created with a different initial cluster or token; remove it and start again");
  }
  const { wal, backend, state } = opened;
  return {
    memberId,
    clusterId,
    wal,
    storage: await beginLog(wal, members),
    state,
    backend,
    peers: peersOf(members, own.id),
    fresh: true,
    identity: await writeIdentity(options, { memberId, clusterId, members, history: FOUNDED_EMPTY, exemptReserve: NO_MEMORY }, undefined),
    historyIdentity: FOUNDED_EMPTY,
    healing: undefined,
    soleMemberFrom: 0,
  };
}

/**
 * The log of a new cluster begins with its members, one configuration change each, committed from
 * the start: equal on all of them.
 */
async function beginLog(wal: WriteAheadLog, members: readonly MemberRecord[]): Promise<ServerStorage> {
  const sorted = [...members].sort((a, b) => (a.id < b.id ? -1 : 1));
  const entries: Entry[] = sorted.map((member, at) => ({
    term: 1,
    index: at + 1,
    type: "conf-change",
    data: encodeConfChange({
      steps: [{ kind: "add-voter", memberId: member.id }],
      context: encodeMemberChange({ action: "add", member: { ...member, name: "" }, requestId: 0n }),
    }),
  }));
  const hardState: HardState = { term: 1, vote: NO_MEMBER, commit: entries.length };
  await appendToWal(wal, { hardState, entries, mustSync: true });
  const storage = new ServerStorage();
  storage.append(entries);
  storage.setHardState(hardState);
  return storage;
}

/** The member list that the other members of `--initial-cluster` report. */
export function clusterToJoin({ config, deps, fetchMembers }: BootstrapOptions): Promise<RemoteMembers | undefined> {
  const others = config.initialCluster.filter(({ name }) => name !== config.name).flatMap(({ urls }) => urls);
  const own = config.initialCluster.find(({ name }) => name === config.name)?.urls ?? [];
  return newestMembers(others, {
    clock: deps.clock,
    timeoutMs: JOIN_MS,
    fetchFrom: fetchMembers,
    isEnough: (response) => response.members.some((member) => member.peerUrls.some((url) => own.includes(url))),
  });
}

async function joinExisting(options: BootstrapOptions): Promise<FirstStart> {
  const { config, deps } = options;
  const members = configuredMembers(config);
  const own = ownEntry(config, members);
  const remote = await clusterToJoin(options);
  if (remote === undefined) {
    throw new BootstrapError("cannot fetch cluster info from peer urls: could not retrieve cluster information from the given URLs");
  }
  const known = await matchMembers(members, remote, { clock: deps.clock, resolveHost: deps.resolveHost });
  const self = known.find((member) => member.name === own.name);
  assert(self !== undefined, "the local member is missing from the matched members");
  const identity = { memberId: self.id, clusterId: remote.clusterId, members: known };
  if (!remote.members.some((member) => member.id === self.id && hasStarted(member, remote))) return startAdded(options, identity);
  // It would have published its client URLs, so its name is from a restore of the other members.
  // The quarantine keeps this safe even if it once ran without client URLs.
  const isNamedByRestore = self.clientUrls.length === 0 && config.advertiseClientUrls.length > 0;
  return isNamedByRestore && isHealable(identity) ? startInQuarantine(options, identity) : rejoinEmpty(options, self.id, remote);
}

/** Starts a member that `member add` has registered. */
async function startAdded(options: BootstrapOptions, { memberId, clusterId, members }: Identity): Promise<MemberData> {
  const metadata = { memberId, clusterId };
  const { backend, state } = await openFresh(options);
  try {
    const wal = await createWal(options, metadata);
    options.deps.logger.info({ "cluster-id": hexId(clusterId), "local-member-id": hexId(memberId) }, "starting local member");
    const identity = await writeIdentity(options, { ...metadata, members }, undefined);
    const peers = peersOf(members, memberId);
    const storage = new ServerStorage();
    return {
      ...metadata,
      wal,
      storage,
      state,
      backend,
      peers,
      fresh: true,
      identity,
      historyIdentity: undefined,
      healing: undefined,
      soleMemberFrom: 0,
    };
  } catch (error) {
    await backend.close();
    throw error;
  }
}

/** The cluster that already runs at these URLs, if there is one. `member` is their one owner. */
export function runningCluster(
  options: BootstrapOptions,
  otherUrls: readonly string[],
  member?: MemberId,
): Promise<RemoteMembers | undefined> {
  // A member that never had a quorum may be the misconfigured one, and must not keep the others
  // from starting.
  const fetchFrom: FetchMembers = async (url, limits) => {
    const response = await options.fetchMembers(url, { ...limits, member });
    return response !== undefined && hasFormed(response) ? response : undefined;
  };
  return newestMembers(otherUrls, { clock: options.deps.clock, timeoutMs: PROBE_MS, fetchFrom });
}

/**
 * The cluster knows this member as started, but it has no data
 * (docs/internals/failure-catalogue.md: BM11). That is normal for a member in memory, which heals.
 * An empty directory is more often the wrong one. Autopilot waits for its threshold, and then
 * replaces the member.
 */
async function rejoinEmpty(options: BootstrapOptions, memberId: MemberId, { clusterId, members }: RemoteMembers): Promise<FirstStart> {
  const identity: Identity = { memberId, clusterId, members };
  const { inMemory, autopilot } = options.config;
  if (!inMemory && autopilot === true && options.joinClient.hasNetwork && isHealable(identity)) return startAsApplicant(options);
  if (!inMemory || !isHealable(identity)) throw alreadyBootstrapped(memberId);
  return {
    memberId,
    clusterId,
    ...(await openFresh(options)),
    wal: await createWal(options, identity),
    storage: new ServerStorage(),
    peers: peersOf(members, memberId),
    fresh: false,
    identity: undefined,
    historyIdentity: undefined,
    healing: "the member keeps its data in memory and was restarted",
    soleMemberFrom: 0,
  };
}
