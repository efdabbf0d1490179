/**
 * Decides whether the cluster record names a store, may be given to it, or keeps it from serving. It
 * is a pure function.
 *
 * Invariant: the record passes from one store to another only on proof. The proof is in the store,
 * which a recovery or `backup restore --replace` has made, or in the record, which an operator's
 * command has written. No time, silence or name counts. A store that has lost the record gets it
 * back only by `backup promote`.
 *
 * Without a record, the URL belongs to the store with the current timeline. A URL without timelines
 * is free, because a running store must be able to add or change its backup.
 */
import { currentTimelines, endsDigest, hasData, type Summary } from "../../continuous-backup/format/lineage.ts";
import { historyIdentityOfTimeline } from "../../continuous-backup/format/names.ts";
import { historyIn, isSameCluster } from "../protocol/generation.ts";
import { formerIn, hasFailover, isOnOffer, leaseLeftMs, type RecordContent } from "../protocol/record.ts";
import type { EarlierOwner } from "./earlier-owner.ts";
import type { Provenance } from "./provenance.ts";

/** What the bucket holds besides the record. It is read only if the record does not decide. */
export interface Surroundings {
  readonly timelines: readonly Summary[];
  readonly earlier: EarlierOwner | undefined;
  /** A record at this URL has named the store before. */
  readonly wasAccepted: boolean;
  /** The record is in a directory, which looks empty while its volume is not mounted. */
  readonly mayBeUnmounted: boolean;
}

export interface OwnerFacts extends RecordContent {
  readonly store: Provenance;
  readonly staleMs: number;
  /** This member's setting. */
  readonly ephemeral: boolean;
  /** The last record that it has read at this URL named another store. */
  readonly wasRejected?: boolean;
  /** It has not served since its start. */
  readonly isStarting: boolean;
  readonly surroundings?: Surroundings;
}

/**
 * - "current": the record names the store.
 * - "keep": it does, but invites a successor. The member must withdraw that before it serves.
 * - "take": the member may write its store into the record.
 * - "await-lease": the same, once the holder's lease has ended.
 * - "missing": the member serves, but must not write to a directory that may be the wrong one.
 * - "look": decide again with the surroundings.
 */
export type OwnerStep = "current" | "keep" | "take" | "await-lease" | "missing" | "reject" | "look";

export function ownerStep(facts: OwnerFacts): OwnerStep {
  const { store, record, opening, surroundings } = facts;
  if (record !== undefined && isSameCluster(record.generation.cluster, store.name))
    return facts.isStarting && isOnOffer(record, facts.ephemeral) ? "keep" : "current";
  if (formerIn(facts).some((one) => isSameCluster(one, store.name))) return "reject";
  if (opening !== undefined) return facts.wasRejected === true ? "reject" : "take";
  if (record !== undefined && continues(store, record.generation.cluster)) return "take";
  if (surroundings === undefined) return "look";
  if (record === undefined) return withoutRecord(facts, surroundings);
  // 0.10.0 has moved only its own object, so a record that it wrote or ignored is the older word.
  const { earlier } = surroundings;
  const holder = historyIn(record.generation.cluster) ?? "";
  if (earlier?.history === store.history && (record.ephemeral === undefined || earlier.former.includes(holder))) return "take";
  if (!isReplacement(store, surroundings)) return "reject";
  return hasFailover(record) && leaseLeftMs(record, facts.staleMs) > 0 ? "await-lease" : "take";
}

function withoutRecord({ store, wasRejected }: OwnerFacts, surroundings: Surroundings): OwnerStep {
  const { timelines, earlier, wasAccepted, mayBeUnmounted } = surroundings;
  if (earlier?.former.includes(store.history) === true) return "reject";
  if (earlier?.history === store.history) return "take";
  if (wasRejected === true) return "reject";
  if (wasAccepted && mayBeUnmounted) return "missing";
  if (isReplacement(store, surroundings)) return "take";
  const current = currentTimelines(timelines).filter(hasData);
  const hasCurrent = current.some(({ name }) => historyIdentityOfTimeline(name) === store.history);
  const isOwn = (cluster: string): boolean => historyIn(cluster) === store.history || continues(store, cluster);
  const isAlone = current.every((one) => isOwn(storeOfTimeline(one)));
  if (hasCurrent) return isAlone || wasAccepted ? "take" : "reject";
  return isAlone && (earlier === undefined || isOwn(`${earlier.cluster}-${earlier.history}`)) ? "take" : "reject";
}

/** The store is that cluster under a new name, or a recovery has made it in that cluster's place. */
function continues({ replaces, formerName }: Provenance, cluster: string): boolean {
  return cluster === formerName || replaces.some((one) => isSameCluster(one, cluster));
}

/**
 * `--replace` holds only at the URL of the restore, and until another store backs up a write there.
 */
function isReplacement({ replacement, history }: Provenance, { timelines }: Surroundings): boolean {
  if (!timelines.some(({ name }) => name === replacement?.timeline)) return false;
  const others = timelines.filter(({ name }) => historyIdentityOfTimeline(name) !== history);
  return replacement?.ends === undefined || replacement.ends === endsDigest(others);
}

/** As the record names stores. The oldest timelines do not state their cluster. */
export function storeOfTimeline({ name, header }: Summary): string {
  return `${header?.cluster?.digest ?? "0".repeat(8)}-${historyIdentityOfTimeline(name)}`;
}
