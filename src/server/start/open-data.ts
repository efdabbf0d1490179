import { isOtherFile } from "../../base/disk.ts";
import { isReadFault } from "../../storage/backend/index.ts";
import { Wal, type WalContents } from "../../storage/wal/index.ts";
import { snapshotDirectory } from "../config/directories.ts";
import type { Identity } from "../directory/identity-file.ts";
import { isPartialStore, mixedDataText } from "../directory/mixed-data.ts";
import { isDamage } from "../failures/damage.ts";
import { FOUNDING_TERM } from "../history-identity/history-identity.ts";
import { foundedOn } from "../history-identity/new-identity.ts";
import type { State } from "../state/state.ts";
import type { DataFiles } from "./data-files.ts";
import type { Data, Directory, Markers, OpenData } from "./inspect.ts";
import type { BootstrapOptions } from "./options.ts";
import { logGapOf } from "./restore-log.ts";

/** Leaves `files` open if the data is of the kind "open". */
export async function openAndRepair(options: BootstrapOptions, files: DataFiles, markers: Markers): Promise<Directory> {
  const { config, deps } = options;
  const { marker, identity } = markers;
  const withoutOwner = (data: Data): Directory => ({ ...markers, owner: undefined, data });
  if (config.inMemory) return withoutOwner({ kind: "no-log", store: "none" });
  // The files are not this member's, or may be half moved or half written.
  if (markers.hasEtcdFiles || markers.interruptedRestore !== undefined || markers.recovery === "found")
    return withoutOwner({ kind: "unopened" });
  if (!(await Wal.exists(deps.disk, config.walDirectory))) {
    const hasFiles = ((await deps.disk.list(snapshotDirectory(config))) ?? []).length > 0;
    // Even an empty directory gets its store now, so that a member that cannot open one fails
    // before it promises anything to its peers.
    const store = (marker ?? identity) === undefined ? await files.openOrCreateStore(describeStore) : hasFiles ? "unopened" : "none";
    return withoutOwner({ kind: "no-log", store });
  }
  const isRuledOut =
    marker === undefined
      ? identity?.fork !== undefined && !config.forceNewCluster
      : marker === "unreadable" || marker.phase === "set-aside";
  const data: Data = isRuledOut ? { kind: "unopened" } : await openData(options, files, identity);
  const owner = data.kind === "open" ? data : await Wal.readMetadata(deps.disk, config.walDirectory);
  return { ...markers, owner, data };
}

function describeStore(state: State): "blank" | "partial" | "used" {
  return isPartialStore(state) ? "partial" : state.appliedIndex > 0 ? "used" : "blank";
}

async function openData(options: BootstrapOptions, files: DataFiles, identity: Identity | undefined): Promise<Data> {
  try {
    return await describeData(options, await files.openAndRepair(), identity);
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
