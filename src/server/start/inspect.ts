/**
 * Reads the data directory into a plain description. To do so it opens the WAL and the store, which
 * recovers from a crash: it cuts off a torn last write, finishes an interrupted snapshot
 * installation, and rebuilds a damaged store if the WAL is complete.
 */
import type { MemberRecord } from "../../api/member-change.ts";
import { isOtherFile } from "../../base/disk.ts";
import type { MemberId, Revision, Term } from "../../base/ids.ts";
import { isReadFault } from "../../storage/backend/index.ts";
import { Wal, type WalContents, type WalMetadata } from "../../storage/wal/index.ts";
import { dataPathsOf, memberDirectory, snapshotDirectory } from "../config/directories.ts";
import { type HealMarker, readHealMarker } from "../directory/heal-marker.ts";
import { type Identity, readIdentity } from "../directory/identity-file.ts";
import { isPartialStore, mixedDataText } from "../directory/mixed-data.ts";
import { RestoreMarker, type Restorer } from "../directory/restore-marker.ts";
import { asideNames } from "../directory/set-aside.ts";
import { readSpared } from "../directory/spared-files.ts";
import { isDamage } from "../failures/damage.ts";
import { FOUNDING_TERM, type HistoryIdentity } from "../history-identity/history-identity.ts";
import { foundedOn } from "../history-identity/new-identity.ts";
import type { PendingRecovery } from "../member/add-ons.contract.ts";
import type { State } from "../state/state.ts";
import { DataFiles } from "./data-files.ts";
import type { BootstrapOptions } from "./options.ts";
import { type LogGap, logGapOf } from "./restore-log.ts";

export interface Directory {
  readonly hasEtcdFiles: boolean;
  /** The next step of a recovery that this replica has won. */
  readonly recovery?: "save" | "found" | undefined;
  /** Who began a restore that did not finish. */
  readonly interruptedRestore: Restorer | undefined;
  /** The file `identity`. Undefined if it is missing or damaged. */
  readonly identity: Identity | undefined;
  /** The file `healing`: the member was in quarantine when it stopped. */
  readonly marker: HealMarker | "unreadable" | undefined;
  /** The IDs in the WAL's header, if it is readable. */
  readonly owner: WalMetadata | undefined;
  /** The directories of data that was set aside earlier. */
  readonly asides: readonly string[];
  /** The members that a forced start removed while they were a running quorum. */
  readonly spared: readonly MemberId[];
  readonly data: Data;
}

export type Data =
  /** "none" and "unopened": the small files name a member, and its store has no files, or has some. */
  | { readonly kind: "no-log"; readonly store: "none" | "blank" | "partial" | "used" | "unopened" }
  /** The small files already rule out a restart. */
  | { readonly kind: "unopened" }
  /** Acknowledged data is corrupt or missing. */
  | { readonly kind: "damaged"; readonly error: Error }
  /** The disk failed a read. */
  | { readonly kind: "unreadable"; readonly error: Error }
  | OpenData;

export interface OpenData extends WalMetadata {
  readonly kind: "open";
  /** As of the store. */
  readonly members: readonly MemberRecord[];
  readonly appliedTerm: Term;
  readonly revision: Revision;
  /** Why the WAL and the store are from different histories. */
  readonly mixed: string | undefined;
  /** How the WAL and the store fail to connect. */
  readonly gap: LogGap | undefined;
  /** The WAL is not in the directory that the last start used. */
  readonly isCopy: boolean;
  /** Neither the WAL nor the store has an entry. */
  readonly isUntouched: boolean;
  /** Defined if the member has only founded the cluster, empty or from a backup, and never run. */
  readonly founded: HistoryIdentity | undefined;
}

const EMPTY: Directory = {
  hasEtcdFiles: false,
  interruptedRestore: undefined,
  identity: undefined,
  marker: undefined,
  owner: undefined,
  asides: [],
  spared: [],
  data: { kind: "no-log", store: "none" },
};

/** Whether nothing in it belongs to a member. */
export function isEmpty({ hasEtcdFiles, interruptedRestore, identity, marker, data }: Directory): boolean {
  return !hasEtcdFiles && (interruptedRestore ?? identity ?? marker) === undefined && data.kind === "no-log";
}

/** `files` is open if the data is of the kind "open". */
export async function inspect(
  options: BootstrapOptions,
  pending: PendingRecovery | undefined,
): Promise<{ readonly directory: Directory; readonly files: DataFiles }> {
  const { config, deps } = options;
  const { disk } = deps;
  const files = new DataFiles(options);
  if (config.inMemory) return { directory: EMPTY, files };
  const recovery = pending && (pending.needsOwnData ? "save" : "found");
  // The files may be half moved or half written.
  if (recovery === "found") return { directory: { ...EMPTY, recovery, data: { kind: "unopened" } }, files };
  const hasEtcdFiles = (await options.takeover?.isNeeded()) === true;
  const interruptedRestore = await new RestoreMarker(disk, config).read();
  if (hasEtcdFiles || interruptedRestore !== undefined)
    return { directory: { ...EMPTY, hasEtcdFiles, interruptedRestore, data: { kind: "unopened" } }, files };
  const marker = await readHealMarker(disk, memberDirectory(config));
  const identity = await readIdentity(disk, memberDirectory(config), deps.logger);
  const asides = await asideNames(disk, dataPathsOf(config));
  const found: Directory = { ...EMPTY, recovery, marker, identity, asides, spared: await readSpared(disk, memberDirectory(config)) };
  if (!(await Wal.exists(disk, config.walDirectory))) {
    const hasFiles = ((await disk.list(snapshotDirectory(config))) ?? []).length > 0;
    // Even an empty directory gets its store now, so that a member that cannot open one fails before
    // it promises anything to its peers.
    const store = (marker ?? identity) === undefined ? await files.peekAtStore(describeStore) : hasFiles ? "unopened" : "none";
    return { directory: { ...found, data: { kind: "no-log", store } }, files };
  }
  const isRuledOut =
    marker === undefined
      ? identity?.fork !== undefined && !config.forceNewCluster
      : marker === "unreadable" || marker.phase === "set-aside";
  const data: Data = isRuledOut ? { kind: "unopened" } : await openData(options, files, identity);
  const owner = data.kind === "open" ? data : await Wal.readMetadata(disk, config.walDirectory);
  return { directory: { ...found, owner, data }, files };
}

function describeStore(state: State): "blank" | "partial" | "used" {
  return isPartialStore(state) ? "partial" : state.appliedIndex > 0 ? "used" : "blank";
}

async function openData(options: BootstrapOptions, files: DataFiles, identity: Identity | undefined): Promise<Data> {
  try {
    return await describeData(options, await files.open(), identity);
  } catch (error) {
    await files.close();
    if (isDamage(error)) return { kind: "damaged", error };
    if (isReadFault(error)) return { kind: "unreadable", error: error as Error };
    throw error;
  }
}

async function describeData(
  { config, deps: { disk } }: BootstrapOptions,
  { contents, state }: { readonly contents: WalContents; readonly state: State },
  identity: Identity | undefined,
): Promise<OpenData> {
  const { metadata, hardState, snapshot, entries } = contents;
  const { membership, appliedIndex, appliedTerm } = state;
  // Without fsync, a power loss can make the log forget the entry that the identity names.
  const identified = config.unsafeNoFsync && identity !== undefined ? { ...identity, history: undefined } : identity;
  const gap = logGapOf(contents, state);
  const lastTerm = gap === undefined ? (entries.at(-1) ?? snapshot).term : appliedTerm;
  const isFounder = lastTerm === FOUNDING_TERM && membership.get(metadata.memberId) !== undefined;
  return {
    kind: "open",
    memberId: metadata.memberId,
    clusterId: metadata.clusterId,
    members: membership.list(),
    appliedTerm,
    revision: state.store.revision,
    mixed: await mixedDataText({ ...config, disk }, state, contents, identified),
    gap,
    isCopy: identity?.walId !== undefined && isOtherFile(identity.walId, await disk.fileId?.(config.walDirectory)),
    isUntouched: hardState.term === 0 && snapshot.index === 0 && entries.length === 0 && appliedIndex === 0,
    founded: isFounder && !config.forceNewCluster ? await foundedOn(state) : undefined,
  };
}
