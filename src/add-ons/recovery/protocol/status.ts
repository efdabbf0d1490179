/** The part of join requests and responses that concerns recovery. */
import type { LogIndex, Revision, Term } from "../../../base/ids.ts";
import { type Generation, isGeneration } from "./generation.ts";

export interface ReplicaStatus {
  /** See `JoinRequest.instance`. */
  readonly instance: string;
  readonly name: string;
  /** Undefined unless it is a member. */
  readonly generation?: Generation | undefined;
  /**
   * The generation that has replaced its own. Without one of its own, the latest that it knows of.
   */
  readonly successor?: Generation | undefined;
  /** Undefined unless a recovery could use its data. */
  readonly data?: ReplicaData | undefined;
  /** False once it has a successor. */
  readonly hasLeader: boolean;
  /** It reaches the bucket, and has not just failed to restore the backup. */
  readonly canRestore: boolean;
  /** It is downloading the backup. */
  readonly isRestoring?: boolean | undefined;
  /** It has won the next generation, and is about to start it. */
  readonly isFounding: boolean;
  /** An operator has confirmed a recovery from the data of the replica with that instance. */
  readonly order?: { readonly instance: string; readonly withoutBackup: boolean } | undefined;
}

export interface ReplicaData {
  /** Of the last log entry, which may not be known to be committed. */
  readonly term: Term;
  readonly index: LogIndex;
  readonly commit: LogIndex;
  readonly currentTerm: Term;
  readonly revision: Revision;
  readonly voters: readonly string[];
  /** Its member ID, if it votes. */
  readonly voter?: string | undefined;
  /** It closed before other replicas, and has not served since. */
  readonly closedEarly: boolean;
  /** A release that ignores the lease has run as a member since all were last upgraded. */
  readonly hasEarlierRelease: boolean;
  /** Its member ID, unless it has lost data. */
  readonly member?: string | undefined;
  /** It was running when it last lost its quorum. */
  readonly sawQuorumLoss?: boolean | undefined;
  /** Its promises have ended, and it gives none while the record has this `nonce`. */
  readonly withdrawnFor?: string | undefined;
  /** Its disk is too full to found a generation. */
  readonly lacksSpace?: boolean | undefined;
}

/** Undefined for anything else, such as the missing field of a member that is no replica. */
export function parseStatus(value: unknown): ReplicaStatus | undefined {
  const { instance, name, generation, successor, data } = (value ?? {}) as ReplicaStatus;
  const numbers = [data?.term, data?.index, data?.commit, data?.currentTerm, data?.revision];
  const isValid =
    [instance, name].every((one) => typeof one === "string") &&
    [generation, successor].every((one) => one === undefined || isGeneration(one)) &&
    (data === undefined || (generation !== undefined && numbers.every(Number.isSafeInteger) && Array.isArray(data.voters)));
  return isValid ? (value as ReplicaStatus) : undefined;
}
