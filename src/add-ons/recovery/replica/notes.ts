/**
 * Reads and writes recovery's durable state: the fields `recovery` and `lasting` of the replica
 * record.
 */

import type { LastRecovery } from "../../../api/diagnostics.contract.ts";
import type { LogIndex, Revision, Term } from "../../../base/ids.ts";
import type { ReplicaFile } from "../../joining/replica-record.ts";
import type { Generation } from "../protocol/generation.ts";

export interface Notes {
  /** The generation that has replaced the one of this replica's data. */
  readonly successor?: Generation | undefined;
  /** See `ReplicaData.closedEarly`. */
  readonly closedEarly?: boolean | undefined;
  readonly claim?: Claim | undefined;
  /** These two are as in `ReplicaData`. */
  readonly sawQuorumLoss?: boolean | undefined;
  readonly withdrawnFor?: string | undefined;
  /** How long it has seen that version of the record. */
  readonly waited?: { readonly version: string | undefined; readonly staleMs: number } | undefined;
}

export interface LastingNotes {
  /** See `SharingProof.id`. */
  readonly contentId?: string | undefined;
  readonly kept?: readonly KeptData[] | undefined;
}

/** The position of the data in the directory `kept-<aside>`. */
export interface KeptData {
  readonly aside: number;
  readonly cluster: string;
  readonly revision: Revision;
  readonly appliedIndex: LogIndex;
  readonly lastIndex: LogIndex;
  readonly lastTerm: Term;
  readonly authRevision: number;
  /** What it has that the next generation lacks. Undefined until the replica has joined that one. */
  readonly verdict?: string | undefined;
}

/** A generation that this replica has won, with all that is needed to found it. */
export interface Claim {
  readonly generation: Generation;
  /** These two give the cluster ID, also after a restart at another address. */
  readonly token: string;
  readonly peerUrls: readonly string[];
  readonly revision: Revision;
  readonly term: Term;
  readonly restoredFrom: string | undefined;
  /** The number of the directory `kept-N` for the present data. Undefined if there is none. */
  readonly aside: number | undefined;
  /** A stored claim may have none. */
  readonly report?: LastRecovery | undefined;
  /** An operator has recovered without the bucket, so the new store may serve without it. */
  readonly isUnrecorded?: boolean | undefined;
  readonly nextStep: "save" | "set-aside" | "write";
}

export function notesOf(file: ReplicaFile): Notes {
  return file.record.recovery ?? {};
}

export function writeNotes(file: ReplicaFile, notes: Notes): Promise<void> {
  return file.update((record) => ({ ...record, recovery: { ...record.recovery, ...notes } }));
}

export function lastingNotesOf(file: ReplicaFile): LastingNotes {
  return file.record.lasting ?? {};
}

export function writeLastingNotes(file: ReplicaFile, notes: LastingNotes): Promise<void> {
  return file.update((record) => ({ ...record, lasting: { ...record.lasting, ...notes } }));
}
