/** Reads the small files that steer a start. It changes nothing: open-data.ts opens the data. */
import type { MemberRecord } from "../../api/member-change.ts";
import type { MemberId, Revision, Term } from "../../base/ids.ts";
import type { WalMetadata } from "../../storage/wal/index.ts";
import { dataPathsOf, memberDirectory } from "../config/directories.ts";
import { type HealMarker, readHealMarker } from "../directory/heal-marker.ts";
import { type Identity, readIdentity } from "../directory/identity-file.ts";
import { type Restorer, readRestoreMarker } from "../directory/restore-marker.ts";
import { asideNames } from "../directory/set-aside.ts";
import { readSpared } from "../directory/spared-files.ts";
import type { HistoryIdentity } from "../history-identity/history-identity.ts";
import type { PendingRecovery } from "../member/add-ons.contract.ts";
import type { BootstrapOptions } from "./options.ts";
import type { LogGap } from "./restore-log.ts";

export interface Markers {
  readonly hasEtcdFiles: boolean;
  /** The next step of a recovery that this replica has won. */
  readonly recovery?: "save" | "found" | undefined;
  /** Who began a restore that did not finish. */
  readonly interruptedRestore: Restorer | undefined;
  /** The file `identity`. Undefined if it is missing or damaged. */
  readonly identity: Identity | undefined;
  /** The file `healing`: the member was in quarantine when it stopped. */
  readonly marker: HealMarker | "unreadable" | undefined;
  /** The directories of data that was set aside earlier. */
  readonly asides: readonly string[];
  /** The members that a forced start removed while they were a running quorum. */
  readonly spared: readonly MemberId[];
}

export interface Directory extends Markers {
  /** The IDs in the WAL's header, if it is readable. */
  readonly owner: WalMetadata | undefined;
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

const NONE: Markers = {
  hasEtcdFiles: false,
  interruptedRestore: undefined,
  identity: undefined,
  marker: undefined,
  asides: [],
  spared: [],
};

/** Whether nothing in it belongs to a member. */
export function isEmpty({ hasEtcdFiles, interruptedRestore, identity, marker, data }: Directory): boolean {
  return !hasEtcdFiles && (interruptedRestore ?? identity ?? marker) === undefined && data.kind === "no-log";
}

export async function inspect({ config, deps, takeover }: BootstrapOptions, pending: PendingRecovery | undefined): Promise<Markers> {
  const { disk } = deps;
  if (config.inMemory) return NONE;
  const recovery = pending && (pending.needsOwnData ? "save" : "found");
  if (recovery === "found") return { ...NONE, recovery };
  const hasEtcdFiles = (await takeover?.isNeeded()) === true;
  const interruptedRestore = await readRestoreMarker(disk, config);
  if (hasEtcdFiles || interruptedRestore !== undefined) return { ...NONE, hasEtcdFiles, interruptedRestore };
  const marker = await readHealMarker(disk, memberDirectory(config));
  const identity = await readIdentity(disk, memberDirectory(config), deps.logger);
  const asides = await asideNames(disk, dataPathsOf(config));
  return { ...NONE, recovery, marker, identity, asides, spared: await readSpared(disk, memberDirectory(config)) };
}
