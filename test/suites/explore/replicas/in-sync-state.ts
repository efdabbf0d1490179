/** The state of the model in in-sync.ts, and its invariants, which call no production code. */
import type { InSyncChange } from "../../../../src/server/state/in-sync-list.ts";

// In ticks, like all durations of the model.
export const LOSS_BOUND = 2;
export const PROMISE = 2;
export const VOLUME_TIMEOUT = 4;

/** A slow replica has a leader, but gets entries late. Those that are cut off elect no leader. */
export type Link = "connected" | "slow" | "cut off" | "down";
export type Fault = Exclude<Link, "connected"> | "close" | "leave" | "lost note" | "failed note";

export interface InSyncBounds {
  /** What may happen to each replica, any number of times. The first three vote, and 0 leads. */
  readonly faultsOf: readonly (readonly Fault[])[];
  /** No replica reconnects. */
  readonly isPermanent?: boolean;
  /** With "election", a healthy leader may be replaced, and a list commits in a further step. */
  readonly events: readonly ("election" | "unnoticed lag" | "outage" | "late write" | "client write" | "failover")[];
  /** Without it, the lease never ends. */
  readonly lease?: number;
  readonly promises?: boolean;
  /** The replicas without data that a survey may find. */
  readonly empty?: number;
  /** Omits the rule that a replica promises nothing while it may have withdrawn. */
  readonly trustsNotes?: boolean;
  /** The last replica is new, and the others close only once it is ready. */
  readonly isDeploy?: boolean;
}

export interface Replica {
  readonly id: string;
  readonly role: "voter" | "learner" | "removed";
  readonly link: Link;
  readonly intent: "close" | "leave" | undefined;
  /** Its log has the entry of the current list. */
  readonly hasList: boolean;
  /** The acknowledged writes that it lacks: the age of the first, and the time until the last. */
  readonly lacks: { readonly age: number; readonly span: number } | undefined;
  readonly sawQuorumLoss: boolean;
  readonly sincePromise: number;
  /** Its note on disk, for the current version of the record or for another one. */
  readonly withdrawn: "current" | "other" | undefined;
  /** The note's write took effect but returned an error, so only the next process sees it. */
  readonly isNoteUnseen: boolean;
}

export interface State {
  readonly replicas: readonly Replica[];
  readonly leader: string | undefined;
  readonly list: InSyncChange | undefined;
  readonly proposal: InSyncChange | undefined;
  /** The leader knows of a heartbeat that has written `list`. */
  readonly isRecorded: boolean;
  /** The record's list. */
  readonly inSync: readonly string[];
  readonly recordAge: number;
  /** The heartbeats in flight. The next version of the record cancels them, and a sent claim. */
  readonly writes: readonly Write[];
  readonly claim: "sent" | "won" | undefined;
  readonly hasBucket: boolean;
  /** In a deploy: whether the new replica has written to the bucket, and whether it is ready. */
  readonly newcomer: "starting" | "tested" | "ready" | "ready untested" | undefined;
  /** Members copy these three from each other, so the model keeps the greatest of each. */
  readonly leaseLeft: number;
  readonly syncedLeft: number;
  readonly promisedLeft: number;
}

export interface Write {
  readonly listed: readonly string[];
  /** The list in the log has not changed since its sender read it. */
  readonly isCurrent: boolean;
}

export function isQuorum({ replicas }: State, part: readonly Replica[], more = 0): boolean {
  const votes = (some: readonly Replica[]): number => some.filter(({ role }) => role === "voter").length;
  return 2 * (votes(part) + more) > votes(replicas);
}

export function hasLeader({ leader }: State, { link }: Replica): boolean {
  return leader !== undefined && (link === "connected" || link === "slow");
}

export function strandedIn(state: State): Replica[] {
  return state.replicas.filter((one) => one.link !== "down" && !hasLeader(state, one));
}

/** Invariants 1, 2 and 4. */
export function breachOfState({ replicas, list, inSync, writes, claim, leaseLeft, promisedLeft }: State): string | undefined {
  const mayBeListed = [...inSync, ...writes.flatMap(({ listed }) => listed)];
  if (mayBeListed.some((id) => !list?.awaited?.includes(id))) return "the record may list a replica that is not awaited";
  if (replicas.some((one) => inSync.includes(one.id) && exceedsBound(one))) return "a listed replica lacks more than the loss bound";
  return claim === "won" && leaseLeft + promisedLeft > 0 ? "a failover overlaps a cluster that serves" : undefined;
}

/** Invariants 2 and 3. */
export function breachOfClaim(state: State, heard: readonly Replica[], empty: number, source: Replica): string | undefined {
  const listed = heard.filter(({ id }) => state.inSync.includes(id));
  if (listed.length > 0 && exceedsBound(source)) return "a failover loses more than the loss bound";
  const mayBegin = listed.some(({ sawQuorumLoss }) => sawQuorumLoss) || state.recordAge >= VOLUME_TIMEOUT || isQuorum(state, heard, empty);
  return mayBegin ? undefined : "a failover without a listed observer does not wait";
}

/** Invariant 8, for survivors of which none is listed, while members rely on promises. */
export function breachOfRestore(
  state: State,
  lease: number,
  heard: readonly Replica[],
  empty: number,
  source?: Replica,
): string | undefined {
  // The record has three replicas.
  const emptyOnesRestore = empty >= 2 && state.recordAge >= lease;
  if (source === undefined) return emptyOnesRestore && !isQuorum(state, heard) ? "an unlisted survivor blocks a restore" : undefined;
  return emptyOnesRestore ? undefined : "an unlisted survivor recovers where the empty replicas could not";
}

function exceedsBound({ lacks }: Replica): boolean {
  return lacks !== undefined && lacks.span >= LOSS_BOUND;
}
