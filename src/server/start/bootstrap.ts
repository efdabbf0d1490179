/**
 * Decides at startup whether to create a cluster, join one, restart or heal, and opens the WAL and
 * the store (see docs/reference/semantics.md). Nothing is written before the configuration has been
 * validated.
 */

import { encodeMemberChange, type MemberRecord } from "../../api/member-change.ts";
import type { Backend, DirectoryLock } from "../../backend/index.ts";
import { assert } from "../../base/assert.ts";
import { makeDurableDirectories } from "../../base/durable-directory.ts";
import type { ClusterId, LogIndex, MemberId } from "../../base/ids.ts";
import { hexId, NO_MEMBER } from "../../base/ids.ts";
import type { PeerAddress } from "../../peer/index.ts";
import { type Entry, encodeConfChange, type HardState, type SnapshotMetadata } from "../../raft/index.ts";
import { Wal, type WalAppend, type WalContents, type WalOptions, type WriteAheadLog } from "../../wal/index.ts";
import type { ServerConfig, ServerPorts } from "../config.ts";
import { ServerStorage } from "../consensus/raft-storage.ts";
import { FOUNDING_TERM, type History } from "../history/history.ts";
import { FOUNDED_EMPTY, foundedOn, randomHistory } from "../history/new-history.ts";
import { finishSwap } from "../snapshots/index.ts";
import type { IndexPlace } from "../state/index-file.ts";
import { State, type StateOptions } from "../state/state.ts";
import { advertisedUrlsMismatch, inOneSpelling } from "./advertised-urls.ts";
import { BootstrapError, DataDamagedError, isDamage } from "./bootstrap-error.ts";
import { soleMemberLog } from "./force-new-cluster.ts";
import {
  type DataPlaces,
  identityOfDamaged,
  isHealable,
  nextAttempt,
  othersOf,
  salvageCommand,
  setAside,
  settledHistory,
  whyNotHealable,
} from "./heal.ts";
import { type HealMarker, readHealMarker, removeHealMarker, writeHealMarker } from "./heal-marker.ts";
import { clusterIdOf, memberIdOf } from "./identity.ts";
import { type Identity, IdentityFile, readIdentity } from "./identity-file.ts";
import { lockGuardedPorts } from "./lock-guarded-io.ts";
import { MemoryWal } from "./memory-wal.ts";
import { openStore } from "./open-store.ts";
import { type AskMembers, hasFormed, hasStarted, newestMembers, type RemoteMembers } from "./running-members.ts";
import {
  alreadyBootstrapped,
  otherHistoryText,
  RESTORED_BESIDE_RUNNING,
  rejectForeignData,
  rejectGrownInitialCluster,
} from "./start-checks.ts";

export { BootstrapError, DataDamagedError } from "./bootstrap-error.ts";

export interface BootstrapOptions {
  readonly config: ServerConfig;
  readonly ports: ServerPorts;
  readonly stateOptions: Omit<StateOptions, "backend">;
  readonly askMembers: AskMembers;
  /** Finds the members of a new cluster that the configuration does not name. */
  readonly discoverCluster?: (() => Promise<ServerConfig["initialCluster"]>) | undefined;
  readonly walHooks: Partial<Pick<WalOptions, "onSyncMs" | "onWriteMs" | "mayBlock">>;
}

/** A member's opened data, either recovered or newly created. */
interface Begun {
  readonly memberId: MemberId;
  readonly clusterId: ClusterId;
  readonly wal: WriteAheadLog;
  readonly storage: ServerStorage;
  readonly state: State;
  readonly backend: Backend;
  /** Other members, as far as known before the log is applied. */
  readonly peers: readonly PeerAddress[];
  /** True when this start created the data. */
  readonly fresh: boolean;
  /** Must be updated on membership changes. Undefined for an in-memory member. */
  readonly identity: IdentityFile | undefined;
  /** Undefined when it is unknown (docs/internals/adr/0006-history-identity.md). */
  readonly history: History | undefined;
  /** Why this member must be healed by the others before it votes; undefined when it need not. */
  readonly healing: string | undefined;
  /**
   * With `forceNewCluster`, the index at which this member becomes the only one, otherwise 0. No
   * peer may be contacted before it is applied.
   */
  readonly soleMemberFrom: LogIndex;
}

export interface Booted extends Begun {
  /** Close this last. */
  readonly lock: DirectoryLock;
  /** The dependencies to use from now on. Their writes fail if the directory lock is lost. */
  readonly ports: ServerPorts;
}

/** Timeouts for querying running members when creating and when joining a cluster, as in etcd. */
const PROBE_MS = 1000;
const JOIN_MS = 10_000;

export function backendDirectory(config: ServerConfig): string {
  return `${snapshotDirectory(config)}/db`;
}

/** Where the index of the store is saved; a member in memory has no such place. */
export function indexPlace(config: ServerConfig, { disk }: Pick<ServerPorts, "disk">): IndexPlace | undefined {
  return config.inMemory ? undefined : { disk, directory: backendDirectory(config) };
}

export function snapshotDirectory(config: ServerConfig): string {
  return `${memberDirectory(config)}/snap`;
}

function memberDirectory(config: ServerConfig): string {
  return `${config.dataDirectory}/member`;
}

function placesOf(config: ServerConfig): DataPlaces {
  return { member: memberDirectory(config), snap: snapshotDirectory(config), wal: config.walDirectory };
}

export async function bootstrap(options: BootstrapOptions): Promise<Booted> {
  const { config, ports } = options;
  if (config.inMemory) return { ...(await found(options)), lock: NO_LOCK, ports };
  // Lock before reading, creating or repairing anything, so that a second process stops here.
  const lock = await ports.lockDirectories({ data: config.dataDirectory, log: config.walDirectory });
  try {
    const held = lockGuardedPorts(ports, lock);
    // A log is made only in directories that are durable by then.
    await makeDurableDirectories(held.disk, [snapshotDirectory(config), config.walDirectory]);
    const stateOptions = { ...options.stateOptions, indexPlace: indexPlace(config, held) };
    return { ...(await bootFromDirectory({ ...options, ports: held, stateOptions })), lock, ports: held };
  } catch (error) {
    await lock.close();
    throw error;
  }
}

const NO_LOCK: DirectoryLock = { confirm: () => undefined, close: () => Promise.resolve() };

async function bootFromDirectory(options: BootstrapOptions): Promise<Begun> {
  const { config, ports } = options;
  const marker = await readHealMarker(ports.disk, memberDirectory(config));
  const known = await readIdentity(ports.disk, memberDirectory(config), ports.logger);
  if (marker !== undefined) return resumeHealing(options, marker, known);
  if (known?.fork !== undefined && !config.forceNewCluster) throw new BootstrapError(otherHistoryText(known.fork, known.memberId));
  const hasLog = await Wal.exists(ports.disk, config.walDirectory);
  if (!hasLog && known === undefined) {
    // The setting may be in a unit file from the first start, when there is nothing to force.
    if (config.forceNewCluster) ports.logger.warn({}, "--force-new-cluster is set, but there is no data yet: starting as without it");
    return found(options);
  }
  try {
    if (!hasLog)
      throw new DataDamagedError(`the write-ahead log is missing in ${config.walDirectory} (if it is elsewhere, name that with --wal-dir)`);
    return await restart(options, known);
  } catch (error) {
    if (!isDamage(error)) throw error;
    return heal(options, known, error);
  }
}

/** Creates a new cluster or joins a running one, when there is no WAL yet. */
async function found(options: BootstrapOptions): Promise<Begun> {
  const { config, discoverCluster } = options;
  const initialCluster = discoverCluster === undefined ? config.initialCluster : await discoverCluster();
  const complete = { ...options, config: { ...config, initialCluster } };
  return config.initialClusterState === "existing" ? join(complete) : createNew(complete);
}

async function openFresh(options: BootstrapOptions): Promise<{ backend: Backend; state: State }> {
  const { config, ports } = options;
  const backend = await ports.openBackend(backendDirectory(config));
  try {
    const state = await State.open({ ...options.stateOptions, backend });
    if (state.appliedIndex > 0) {
      throw new BootstrapError(
        `the data directory holds a store but no log: write-ahead log is missing in ${config.walDirectory}. If it is elsewhere, name that with --wal-dir; ` +
          `if it is lost, make a backup of the store and restore that: ${salvageCommand(placesOf(config))}`,
      );
    }
    return { backend, state };
  } catch (error) {
    await backend.close();
    throw error;
  }
}

/** Log and store as they are on the disk, opened. */
interface Opened {
  readonly wal: Wal;
  readonly contents: WalContents;
  readonly backend: Backend;
  readonly state: State;
}

async function openExisting(options: BootstrapOptions): Promise<Opened> {
  const { config, ports } = options;
  const { wal, contents } = await Wal.open({
    disk: ports.disk,
    directory: config.walDirectory,
    clock: ports.clock,
    logger: ports.logger,
    ...walSettings(config),
    ...options.walHooks,
  });
  try {
    // A received state counts from the moment its marker is in the log: without the marker the old
    // store and the old log belong together.
    const swap = await finishSwap(ports.disk, snapshotDirectory(config), { isWanted: (index) => contents.snapshot.index >= index });
    if (swap.type !== "none") {
      ports.logger.info({ "snapshot-index": swap.index, outcome: swap.type }, "settled the interrupted installation of a snapshot");
    }
    let opened: { backend: Backend; state: State };
    try {
      opened = await openStore(options.ports, snapshotDirectory(config), options.stateOptions);
    } catch (error) {
      if (!isDamage(error) || contents.snapshot.index > 0) throw error;
      // The WAL is complete from index 1, so the store can be rebuilt from it.
      ports.logger.warn({ reason: error.message }, "rebuilding the store from the write-ahead log");
      await ports.disk.removeTree(backendDirectory(config));
      opened = await openStore(options.ports, snapshotDirectory(config), options.stateOptions);
    }
    return { wal, contents, ...opened };
  } catch (error) {
    await wal.close();
    throw error;
  }
}

async function restart(options: BootstrapOptions, known: Identity | undefined): Promise<Begun> {
  const { config, ports } = options;
  const opened = await openExisting(options);
  const { wal, contents, backend, state } = opened;
  try {
    if (isUntouched(contents) && state.appliedIndex === 0 && config.initialClusterState === "new" && known === undefined) {
      // The member crashed after creating the WAL but before its first entries. Nothing was
      // acknowledged.
      return await foundAgain(options, opened);
    }
    const { memberId, clusterId } = contents.metadata;
    const applied = state.membership.list();
    // A member that joined but has applied nothing yet takes the membership from its identity file.
    const members = applied.length > 0 ? applied : (known?.members ?? []);
    rejectForeignData(config, members, memberId);
    // After a crash the store can lag behind the log, and list only some of the members.
    if (!contents.entries.some(({ index, type }) => type === "conf-change" && index > state.appliedIndex)) {
      rejectGrownInitialCluster(config, initialMembers(config), {
        members,
        hasRemovedMembers: state.membership.removedIds().length > 0,
        initialClusterSize: known?.initialClusterSize,
      });
    }
    const { storage, marker } = restoreLog(contents, state, config);
    if (marker !== undefined) await appendToWal(wal, { entries: [], snapshot: marker, mustSync: true });
    const isFounder = storage.term(storage.lastIndex()) === FOUNDING_TERM && state.membership.get(memberId) !== undefined;
    if (isFounder && !config.forceNewCluster) await rejectIfRunning(options, { memberId, clusterId, members }, state);
    const soleMemberFrom = config.forceNewCluster ? await forceNewCluster(options, { wal, storage, state, memberId }) : 0;
    ports.logger.info(
      {
        "cluster-id": hexId(clusterId),
        "local-member-id": hexId(memberId),
        "commit-index": storage.initialState().hardState.commit,
        "applied-index": state.appliedIndex,
      },
      soleMemberFrom > 0 ? "forcing restart member" : "restarting local member",
    );
    let history = known?.history;
    if (config.forceNewCluster) history = randomHistory(ports.random);
    else if (isFounder) history = await foundedOn(state);
    const identity = await keepIdentity(options, { memberId, clusterId, members, history }, known);
    const peers = config.forceNewCluster ? [] : peersOf(members, memberId);
    return {
      memberId,
      clusterId,
      wal,
      storage,
      state,
      backend,
      peers,
      fresh: false,
      identity,
      history,
      healing: undefined,
      soleMemberFrom,
    };
  } catch (error) {
    await wal.close();
    await state.close();
    throw error;
  }
}

/**
 * A founder whose log has only the founding entries has never published itself. If a running
 * cluster knows it as started, its data was replaced. This check also covers peers that send no
 * history stamps.
 */
async function rejectIfRunning(options: BootstrapOptions, identity: Identity, state: State): Promise<void> {
  const { memberId, clusterId } = identity;
  const remote = await runningCluster(
    options,
    othersOf(identity).flatMap((member) => member.peerUrls),
  );
  const known = remote?.members.find((member) => member.id === memberId);
  if (remote?.clusterId !== clusterId || known === undefined) return;
  if (state.membership.get(memberId)?.name === "") {
    if (hasStarted(known, remote)) throw alreadyBootstrapped(memberId);
  } else if (known.clientUrls.length > 0) {
    // The name is from a restore, so only client URLs are evidence.
    throw new BootstrapError(otherHistoryText(RESTORED_BESIDE_RUNNING, memberId));
  }
}

/** Writes the current membership to the identity file. */
async function keepIdentity(
  options: BootstrapOptions,
  identity: Identity,
  written: Identity | undefined,
): Promise<IdentityFile | undefined> {
  const { config, ports } = options;
  if (config.inMemory) return undefined;
  const file = new IdentityFile(
    ports.disk,
    memberDirectory(config),
    ports.logger,
    { ...identity, initialClusterSize: config.initialCluster.length },
    written,
  );
  if (identity.members.length > 0) file.update(identity.members);
  await file.settled();
  return file;
}

// -- damaged data --

/**
 * Handles the loss of acknowledged data. In a larger cluster, the other members heal this one. A
 * single-node cluster fails to start.
 */
async function heal(options: BootstrapOptions, known: Identity | undefined, damage: Error): Promise<Begun> {
  const { config, ports } = options;
  const { disk, logger } = ports;
  if (config.forceNewCluster) {
    throw new DataDamagedError(`${damage.message}. ${forceNeedsWhole(config)}`, {
      cause: damage,
    });
  }
  const owner = await Wal.readMetadata(disk, config.walDirectory);
  const places = placesOf(config);
  const identity = identityOfDamaged(owner, known, configuredMembers(config), places, damage);
  const refusal = whyNotHealable(identity, places);
  if (refusal !== undefined) throw new DataDamagedError(`${damage.message}. ${refusal}`, { cause: damage });
  const marker: HealMarker = { identity, reason: damage.message, attempt: await nextAttempt(disk, places), phase: "set-aside" };
  logger.error(
    { reason: damage.message, "local-member-id": hexId(identity.memberId) },
    "the data of this member is damaged; the other members will heal it, and until then it neither votes nor serves",
  );
  await writeHealMarker(disk, places.member, marker);
  return startEmpty(options, marker);
}

function forceNeedsWhole(config: ServerConfig): string {
  const command = salvageCommand(placesOf(config));
  return `--force-new-cluster needs a member whose data is undamaged: choose another one, or restore a backup or what this makes of the data: ${command}`;
}

/**
 * Starts from scratch with the same IDs, an empty WAL and an empty store. Can be repeated after a
 * crash.
 */
async function startEmpty(options: BootstrapOptions, marker: HealMarker): Promise<Begun> {
  const { config, ports } = options;
  const places = placesOf(config);
  const aside = await setAside(ports.disk, places, marker.attempt);
  ports.logger.warn({ places: aside }, "set the damaged data aside; nothing deletes it");
  const { backend, state } = await openFresh(options);
  let wal: WriteAheadLog | undefined;
  try {
    wal = await createWal(options, marker.identity);
    await writeHealMarker(ports.disk, places.member, { ...marker, phase: "healing" });
    return await bootedToHeal(options, { wal, storage: new ServerStorage(), backend, state }, marker);
  } catch (error) {
    await wal?.close();
    await state.close();
    throw error;
  }
}

/** Resumes healing that began before the restart. */
async function resumeHealing(options: BootstrapOptions, marker: HealMarker | "unreadable", known: Identity | undefined): Promise<Begun> {
  const { config } = options;
  if (config.forceNewCluster) {
    throw new DataDamagedError(`this member's data was damaged and it was being healed, so it is incomplete. ${forceNeedsWhole(config)}`);
  }
  // Without a readable marker, the files may be either the damaged ones or the new ones.
  if (marker === "unreadable") return heal(options, known, new DataDamagedError("the note that this member is being healed is damaged"));
  if (marker.phase === "set-aside") return startEmpty(options, marker);
  try {
    const { wal, contents, backend, state } = await openExisting(options);
    try {
      const restored = restoreLog(contents, state, config);
      if (restored.marker !== undefined) await appendToWal(wal, { entries: [], snapshot: restored.marker, mustSync: true });
      return await bootedToHeal(options, { wal, storage: restored.storage, backend, state }, marker);
    } catch (error) {
      await wal.close();
      await state.close();
      throw error;
    }
  } catch (error) {
    if (isDamage(error) || (await Wal.exists(options.ports.disk, config.walDirectory)) === false) {
      return heal(options, marker.identity, error as Error);
    }
    throw error;
  }
}

async function bootedToHeal(
  options: BootstrapOptions,
  parts: { wal: WriteAheadLog; storage: ServerStorage; backend: Backend; state: State },
  marker: HealMarker,
): Promise<Begun> {
  const { memberId, clusterId } = marker.identity;
  const members = parts.state.membership.list();
  const listed = members.some((member) => member.id === memberId);
  const history = settledHistory(marker.identity);
  return {
    ...parts,
    memberId,
    clusterId,
    peers: peersOf(listed ? members : othersOf(marker.identity), memberId),
    fresh: false,
    identity: await keepIdentity(options, { memberId, clusterId, members: listed ? members : marker.identity.members, history }, undefined),
    history,
    healing: marker.reason,
    soleMemberFrom: 0,
  };
}

/**
 * A running member enters quarantine. Its data is intact but old, so it stays in place until the
 * leader's snapshot replaces it. Durable when it resolves.
 */
export async function beginHealingInPlace(config: ServerConfig, { disk }: ServerPorts, identity: Identity, reason: string): Promise<void> {
  if (!config.inMemory) await writeHealMarker(disk, memberDirectory(config), { identity, reason, attempt: 0, phase: "healing" });
}

/** The next start is an ordinary one. Durable when it resolves. */
export async function finishHealing(config: ServerConfig, { disk }: ServerPorts): Promise<void> {
  if (!config.inMemory) await removeHealMarker(disk, memberDirectory(config));
}

// -- --force-new-cluster --

/**
 * Appends the removal of all other members after the committed entries. Returns the index at which
 * this member is the only one, or 0 if it already is.
 */
async function forceNewCluster(
  options: BootstrapOptions,
  opened: { wal: WriteAheadLog; storage: ServerStorage; state: State; memberId: MemberId },
): Promise<LogIndex> {
  const { config, ports } = options;
  const { wal, storage, state, memberId } = opened;
  const { hardState } = storage.initialState();
  const from = state.appliedIndex + 1;
  const known = from > storage.lastIndex() ? [] : storage.entries(from, storage.lastIndex() + 1, Number.MAX_SAFE_INTEGER);
  const log = soleMemberLog({
    memberId,
    peerUrls: config.initialAdvertisePeerUrls,
    term: hardState.term + 1,
    applied: { index: state.appliedIndex, confState: state.confState, membership: state.membership },
    entries: known,
    commit: hardState.commit,
  });
  if (log === undefined) {
    ports.logger.info({}, "--force-new-cluster has nothing to do: this member is alone already");
    return 0;
  }
  const last = log.entries[log.entries.length - 1];
  assert(last !== undefined, "--force-new-cluster produced no log entries");
  ports.logger.warn(
    { "commit-index": log.commit, "dropped-entries": Math.max(0, storage.lastIndex() - log.commit), removed: log.removed.map(hexId) },
    "discarding uncommitted entries and all other members (--force-new-cluster); never start those members again",
  );
  const forced: HardState = { term: hardState.term + 1, vote: memberId, commit: last.index };
  await appendToWal(wal, { hardState: forced, entries: log.entries, mustSync: true });
  storage.append(log.entries);
  storage.setHardState(forced);
  return last.index;
}

function isUntouched({ hardState, snapshot, entries }: WalContents): boolean {
  return hardState.term === 0 && snapshot.index === 0 && entries.length === 0;
}

async function foundAgain(
  options: BootstrapOptions,
  opened: { wal: WriteAheadLog; contents: WalContents; backend: Backend; state: State },
): Promise<Begun> {
  const members = configuredMembers(options.config);
  const own = ownEntry(options.config, members);
  const { memberId, clusterId } = opened.contents.metadata;
  if (own.id !== memberId || clusterIdOf(members.map((member) => member.id)) !== clusterId) {
    throw new BootstrapError("the data directory was begun with another initial cluster or token; remove it and start again");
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
    identity: await keepIdentity(options, { memberId, clusterId, members, history: FOUNDED_EMPTY }, undefined),
    history: FOUNDED_EMPTY,
    healing: undefined,
    soleMemberFrom: 0,
  };
}

function appendToWal(wal: WriteAheadLog, append: WalAppend): Promise<void> {
  return new Promise((resolve, reject) => {
    wal.append(append, (error) => (error === undefined ? resolve() : reject(error)));
  });
}

/**
 * Builds the in-memory log. Also returns the snapshot marker that the WAL needs if the store is
 * ahead of it.
 * @throws DataDamagedError if the WAL or the store has lost data
 */
function restoreLog(
  contents: WalContents,
  state: State,
  config: ServerConfig,
): { storage: ServerStorage; marker: SnapshotMetadata | undefined } {
  const storage = new ServerStorage();
  const { appliedIndex, appliedTerm, confState } = state;
  if (contents.snapshot.index > appliedIndex) {
    throw new DataDamagedError(
      `the store reaches index ${appliedIndex}, but the log begins after index ${contents.snapshot.index}: the store is older than the log`,
    );
  }
  if (contents.snapshot.index > 0) storage.applySnapshot(contents.snapshot);
  if (contents.entries.length > 0) storage.append(contents.entries);
  let marker: SnapshotMetadata | undefined;
  if (appliedIndex > 0 && storage.term(appliedIndex) !== appliedTerm) {
    // Entries are applied only after they are durable (BW2). The WAL has therefore lost
    // acknowledged entries, possibly more than the store shows.
    if (!config.unsafeNoFsync && !config.forceNewCluster) {
      throw new DataDamagedError(
        `the log ends at index ${storage.lastIndex()}, but the store has entry ${appliedIndex} of term ${appliedTerm}, which is not in it: the log has lost entries that were on disk`,
      );
    }
    // The operator's flags allow this. Applied entries were committed, so the log continues after
    // them.
    marker = { index: appliedIndex, term: appliedTerm, confState };
    storage.applySnapshot(marker);
  }
  let { hardState } = contents;
  if (hardState.term < appliedTerm) hardState = { term: appliedTerm, vote: NO_MEMBER, commit: hardState.commit };
  // The commit index gets no fsync of its own, but applied entries were committed.
  if (hardState.commit < appliedIndex) hardState = { ...hardState, commit: appliedIndex };
  assert(hardState.commit <= storage.lastIndex(), "the commit index is greater than the last log index", {
    commit: hardState.commit,
    last: storage.lastIndex(),
  });
  storage.setHardState(hardState);
  storage.setConfState(confState);
  return { storage, marker };
}

async function createNew(options: BootstrapOptions): Promise<Begun> {
  const { config, ports } = options;
  const members = configuredMembers(config);
  const own = ownEntry(config, members);
  const mismatch = await advertisedUrlsMismatch(config, { clock: ports.clock, resolveHost: ports.resolveHost });
  if (mismatch !== undefined) throw new BootstrapError(mismatch);
  const clusterId = clusterIdOf(members.map((member) => member.id));
  const others = members.filter((member) => member.id !== own.id).flatMap((member) => member.peerUrls);
  const remote = await runningCluster(options, others);
  if (remote?.members.some((member) => member.id === own.id && hasStarted(member, remote))) return returnEmpty(options, own.id, remote);
  if (remote !== undefined && remote.clusterId !== clusterId) {
    throw new BootstrapError(
      `cluster ID mismatch: the members that run at ${others.join(",")} are of cluster ${hexId(remote.clusterId)}, and this configuration makes ` +
        `cluster ${hexId(clusterId)}: check --initial-cluster and --initial-cluster-token, or add this member with "member add" and ` +
        "start it with --initial-cluster-state existing",
    );
  }
  const metadata = { memberId: own.id, clusterId };
  const { backend, state } = await openFresh(options);
  let wal: WriteAheadLog | undefined;
  try {
    wal = await createWal(options, metadata);
    const storage = await beginLog(wal, members);
    ports.logger.info({ "cluster-id": hexId(clusterId), "local-member-id": hexId(own.id) }, "starting local member");
    const history = FOUNDED_EMPTY;
    const identity = await keepIdentity(options, { ...metadata, members, history }, undefined);
    const peers = peersOf(members, own.id);
    return { ...metadata, wal, storage, state, backend, peers, fresh: true, identity, history, healing: undefined, soleMemberFrom: 0 };
  } catch (error) {
    await wal?.close();
    await backend.close();
    throw error;
  }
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

async function join(options: BootstrapOptions): Promise<Begun> {
  const { config, ports } = options;
  const members = configuredMembers(config);
  const own = ownEntry(config, members);
  const others = members.filter((member) => member.id !== own.id).flatMap((member) => member.peerUrls);
  const remote = await newestMembers(others, {
    clock: ports.clock,
    timeoutMs: JOIN_MS,
    ask: options.askMembers,
    isEnough: (answer) => answer.members.some((member) => member.peerUrls.some((url) => own.peerUrls.includes(url))),
  });
  if (remote === undefined) {
    throw new BootstrapError("cannot fetch cluster info from peer urls: could not retrieve cluster information from the given URLs");
  }
  const known = matchMembers(members, remote);
  const self = known.find((member) => member.name === config.name);
  assert(self !== undefined, "the local member was matched");
  if (remote.members.some((member) => member.id === self.id && hasStarted(member, remote))) return returnEmpty(options, self.id, remote);
  const metadata = { memberId: self.id, clusterId: remote.clusterId };
  const { backend, state } = await openFresh(options);
  try {
    const wal = await createWal(options, metadata);
    ports.logger.info({ "cluster-id": hexId(remote.clusterId), "local-member-id": hexId(self.id) }, "starting local member");
    const identity = await keepIdentity(options, { ...metadata, members: known }, undefined);
    const peers = peersOf(known, self.id);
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
      history: undefined,
      healing: undefined,
      soleMemberFrom: 0,
    };
  } catch (error) {
    await backend.close();
    throw error;
  }
}

async function createWal(options: BootstrapOptions, metadata: { memberId: MemberId; clusterId: ClusterId }): Promise<WriteAheadLog> {
  const { config, ports } = options;
  if (config.inMemory) return new MemoryWal(ports.defer);
  await ports.disk.makeDirectory(config.walDirectory);
  return Wal.create({
    disk: ports.disk,
    directory: config.walDirectory,
    clock: ports.clock,
    metadata,
    logger: ports.logger,
    ...walSettings(config),
    ...options.walHooks,
  });
}

function walSettings({ limits, walInlineSyncMs: inlineSyncMs }: ServerConfig): Pick<WalOptions, "segmentBytes" | "inlineSyncMs"> {
  const segmentBytes = limits?.walSegmentBytes;
  return segmentBytes === undefined ? { inlineSyncMs } : { inlineSyncMs, segmentBytes };
}

/** Members of `initial-cluster` with the ids they get in a new cluster. */
function initialMembers(config: ServerConfig): MemberRecord[] {
  return config.initialCluster.map(({ name, urls }) => ({
    id: memberIdOf(urls, config.initialClusterToken),
    name,
    peerUrls: [...urls].sort(),
    clientUrls: [],
    isLearner: false,
  }));
}

/** {@link initialMembers}, checked. */
function configuredMembers(config: ServerConfig): MemberRecord[] {
  const members = initialMembers(config);
  const seen = new Set<string>();
  for (const url of members.flatMap((member) => member.peerUrls)) {
    if (seen.has(url)) throw new BootstrapError(`initial cluster ${initialClusterText(config)} has duplicate url`);
    seen.add(url);
  }
  return members;
}

function initialClusterText(config: ServerConfig): string {
  return config.initialCluster.flatMap(({ name, urls }) => urls.map((url) => `${name}=${url}`)).join(",");
}

function ownEntry(config: ServerConfig, members: readonly MemberRecord[]): MemberRecord {
  const own = members.find((member) => member.name === config.name);
  if (own === undefined) throw new BootstrapError(`couldn't find local name "${config.name}" in the initial cluster configuration`);
  return own;
}

/** The cluster that already runs at the other configured members, if there is one. */
function runningCluster(options: BootstrapOptions, otherUrls: readonly string[]): Promise<RemoteMembers | undefined> {
  // A member that never had a quorum may be the misconfigured one, and must not keep the others
  // from starting.
  const ask: AskMembers = async (url, limits) => {
    const answer = await options.askMembers(url, limits);
    return answer !== undefined && hasFormed(answer) ? answer : undefined;
  };
  return newestMembers(otherUrls, { clock: options.ports.clock, timeoutMs: PROBE_MS, ask });
}

/**
 * The cluster knows this member as started, but it has no data
 * (docs/internals/failure-catalogue.md: BM11). That is normal for a member in memory, which heals.
 * An empty directory is more often the wrong one.
 */
async function returnEmpty(options: BootstrapOptions, memberId: MemberId, { clusterId, members }: RemoteMembers): Promise<Begun> {
  const identity: Identity = { memberId, clusterId, members };
  if (!options.config.inMemory || !isHealable(identity)) throw alreadyBootstrapped(memberId);
  return {
    memberId,
    clusterId,
    ...(await openFresh(options)),
    wal: await createWal(options, identity),
    storage: new ServerStorage(),
    peers: peersOf(members, memberId),
    fresh: false,
    identity: undefined,
    history: undefined,
    healing: "the member keeps its data in memory and was restarted",
    soleMemberFrom: 0,
  };
}

/**
 * The configured members take over the ids of the running ones with the same URLs; the lists must
 * be equally long.
 */
function matchMembers(configured: readonly MemberRecord[], remote: RemoteMembers): MemberRecord[] {
  const describe = (): string => {
    const list = remote.members.map((member) => `${hexId(member.id)}=${member.peerUrls.join(",")}`).join(" ");
    return `error validating peerURLs {ClusterID:${hexId(remote.clusterId)} Members:[${list}] RemovedMemberIDs:[]}`;
  };
  if (configured.length !== remote.members.length) throw new BootstrapError(`${describe()}: member count is unequal`);
  return remote.members.map((member) => {
    const urls = [...member.peerUrls].sort();
    const wanted = urls.map(inOneSpelling).sort().join();
    const match = configured.find((one) => one.peerUrls.map(inOneSpelling).sort().join() === wanted);
    if (match === undefined) {
      throw new BootstrapError(`${describe()}: PeerURLs: no match found for existing member (${hexId(member.id)}, [${urls.join(" ")}])`);
    }
    return { ...member, name: match.name };
  });
}

function peersOf(members: readonly MemberRecord[], own: MemberId): PeerAddress[] {
  return members.filter((member) => member.id !== own).map((member) => ({ id: member.id, urls: member.peerUrls }));
}
