/** The field `recovery` of the replica record. */
import type { Revision, Term } from "../../../base/ids.ts";
import type { ReplicaFile } from "../../joining/replica-record.ts";
import type { Generation } from "../protocol/generation.ts";

export interface Notes {
  /** The generation that has replaced the one of this replica's data. */
  readonly successor?: Generation | undefined;
  /** See `ReplicaData.closedEarly`. */
  readonly closedEarly?: boolean | undefined;
  readonly claim?: Claim | undefined;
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
  readonly nextStep: "save" | "set-aside" | "write";
}

export function notesOf(file: ReplicaFile): Notes {
  return file.record.recovery ?? {};
}

export function writeNotes(file: ReplicaFile, notes: Notes): Promise<void> {
  return file.update((record) => ({ ...record, recovery: { ...record.recovery, ...notes } }));
}
