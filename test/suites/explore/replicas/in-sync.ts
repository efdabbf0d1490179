/**
 * A cluster with in-sync replicas, checked against invariants 1 to 4, 8 and 9 of in-sync-step.ts.
 *
 * Time may pass between any two steps. Log positions and times are relative, so the states are
 * finite without a budget of faults. The model allows more than the product: a survivor knows the
 * record's full age, a survey may miss any replica, and the old cluster never learns of a claim.
 */
import { becomesReady, claimant, handoverSteps, nextList, syncedLeftIn, withdraws } from "./in-sync-decisions.ts";
import {
  breachOfClaim,
  breachOfRestore,
  breachOfState,
  hasLeader,
  type InSyncBounds,
  isQuorum,
  LOSS_BOUND,
  PROMISE,
  type Replica,
  type State,
  strandedIn,
  VOLUME_TIMEOUT,
  type Write,
} from "./in-sync-state.ts";
import { type Model, numbering, type Transition } from "./search.ts";

type Move = readonly [label: string, next: State, isFair?: boolean, breach?: string | undefined];

const WRITES_MAX = 2;
const NONE = [] as const;
const CAUGHT_UP = { hasList: true, lacks: undefined } as const;
const NO_NOTE = { withdrawn: undefined, isNoteUnseen: false } as const;
const STOPPED = { link: "down", intent: undefined, sincePromise: 0, isNoteUnseen: false } as const;
const HANDOVER: Record<string, Partial<Replica>> = {
  promote: { role: "voter" },
  demote: { role: "learner" },
  remove: { ...STOPPED, role: "removed" },
  release: STOPPED,
};

export class InSync implements Model<State> {
  readonly initial: State;
  readonly #bounds: InSyncBounds;
  readonly #numberOf = numbering();

  constructor(bounds: InSyncBounds) {
    this.#bounds = bounds;
    const replica = { ...STOPPED, ...CAUGHT_UP, ...NO_NOTE, link: "connected", sawQuorumLoss: false } as const;
    this.initial = {
      replicas: bounds.faultsOf.map((_, at) => ({ id: String(at), role: at < 3 ? "voter" : "learner", ...replica })),
      ...{ leader: "0", list: undefined, proposal: undefined, isRecorded: false, inSync: NONE, recordAge: 0, writes: NONE },
      ...{ claim: undefined, hasBucket: true, leaseLeft: bounds.lease ?? 1, syncedLeft: 0, promisedLeft: 0 },
      newcomer: bounds.isDeploy ? "starting" : undefined,
    };
  }

  keyOf(state: State): string {
    const { replicas, list = NONE, proposal = NONE, inSync, writes, leader, isRecorded, recordAge, claim, hasBucket } = state;
    const parts = [...replicas, list, proposal, inSync, writes].map(this.#numberOf);
    const { newcomer, leaseLeft, syncedLeft, promisedLeft } = state;
    return [...parts, leader, isRecorded, recordAge, claim, hasBucket, newcomer, leaseLeft, syncedLeft, promisedLeft].join();
  }

  transitions(state: State): Transition<State>[] {
    const moves = [...this.#leader(state), ...this.#heartbeats(state), ...this.#failover(state), ...this.#surroundings(state)];
    moves.push(...deploy(state));
    // Liveness needs time only for a failover. With a leader, heartbeats would never end.
    moves.push(["time passes", this.#tick(state), state.leader === undefined]);
    return moves.map(([label, moved, isFair = false, breach]) => {
      const next = this.#has("failover") ? observeQuorumLoss(state, this.#replicate(moved)) : this.#replicate(moved);
      return { label, next, isFair, breach: breach ?? breachOfState(next) };
    });
  }

  whyUnfinished(state: State): string | undefined {
    const { replicas, leader, inSync, hasBucket, claim, newcomer } = state;
    if (claim === "won") return undefined;
    if (leader === undefined) {
      const stranded = strandedIn(state);
      const hasSource = stranded.some(({ id, isNoteUnseen }) => !this.#bounds.promises || (inSync.includes(id) && !isNoteUnseen));
      return this.#has("failover") && hasSource && !isQuorum(state, stranded) ? "the survivors never fail over" : undefined;
    }
    if (!hasBucket) return newcomer === "ready untested" && !mayWrite(state) ? "a deploy during an outage stops the writes" : undefined;
    if (newcomer === "starting" || newcomer === "tested") return "the deploy stalls although the bucket works";
    if (this.#has("client write") && !mayWrite(state)) return "writes never resume";
    return replicas.every(({ id, link }) => inSync.includes(id) === (link === "connected"))
      ? undefined
      : "the record's list stays outdated";
  }

  *#leader(state: State): Iterable<Move> {
    const { replicas, leader, list, proposal } = state;
    if ((leader === undefined || this.#has("election")) && hasQuorum(state))
      for (const { id } of replicas.filter(mayLead))
        yield [`${id} is elected`, { ...state, leader: id, isRecorded: false }, leader === undefined];
    if (leader === undefined) return;
    if (proposal !== undefined) {
      yield ["the list commits", commit(state, proposal), true];
      yield ["the proposal is lost", { ...state, proposal: undefined }];
    }
    for (const noticesLag of this.#has("unnoticed lag") ? [true, false] : [true]) {
      const next = nextList(state, noticesLag);
      if (next !== undefined && proposal === undefined)
        yield [
          `the leader lists [${next.listed}] and awaits [${next.awaited}]`,
          this.#has("election") ? { ...state, proposal: next } : commit(state, next),
          noticesLag,
        ];
    }
    const syncedLeft = this.#has("client write") ? syncedLeftIn(state) : 0;
    if (syncedLeft > state.syncedLeft) yield ["the leader extends the permit", { ...state, syncedLeft }, true];
    const awaited = replicas.filter(({ id }) => list?.awaited?.includes(id));
    const promises = (one: Replica): boolean =>
      hasLeader(state, one) && (!one.withdrawn || (one.isNoteUnseen && this.#bounds.trustsNotes === true));
    if (this.#bounds.promises && awaited.length > 0 && awaited.every(promises))
      yield [
        "the awaited replicas promise",
        each({ ...state, promisedLeft: PROMISE }, (one) => awaited.includes(one) && { sincePromise: 0 }),
      ];
    if (!this.#bounds.faultsOf.some((faults) => faults.includes("close") || faults.includes("leave"))) return;
    for (const { kind, id } of handoverSteps(state))
      yield [
        `the leader: ${kind} ${id}`,
        HANDOVER[kind] ? change(state, id, HANDOVER[kind]) : { ...state, leader: id, isRecorded: false },
        true,
      ];
  }

  /** Any member may send one. Its two reads are one step: a version between them fails the swap. */
  *#heartbeats(state: State): Iterable<Move> {
    const { list, inSync, writes, leader, isRecorded, leaseLeft } = state;
    const swap = ({ listed }: Write): State =>
      each({ ...state, inSync: listed, recordAge: 0, writes: NONE, claim: undefined }, (one) => one.withdrawn && { withdrawn: "other" });
    const renew = (write: Write): State => ({
      ...swap(write),
      leaseLeft: this.initial.leaseLeft,
      isRecorded: isRecorded || write.isCurrent,
    });
    for (const write of writes) {
      yield [`the heartbeat with [${write.listed}] takes effect`, renew(write)];
      yield [`the heartbeat with [${write.listed}] takes effect unnoticed`, swap(write)];
    }
    if (leader === undefined || !state.hasBucket || state.claim === "won") return;
    const current = { listed: list?.listed ?? NONE, isCurrent: true };
    yield [`a heartbeat writes [${current.listed}]`, renew(current), !isRecorded || leaseLeft === 0];
    // A member that applies its log slowly repeats the record's list.
    for (const write of this.#has("late write") && writes.length < WRITES_MAX ? [current, { listed: inSync, isCurrent: false }] : [])
      yield [`a member sends a heartbeat with [${write.listed}]`, { ...state, writes: distinct([...writes, write]) }];
  }

  *#failover(state: State): Iterable<Move> {
    if (!this.#has("failover") || state.claim === "won") return;
    const { faultsOf, empty: emptyMax = 0, lease = 0, promises } = this.#bounds;
    const stranded = strandedIn(state);
    for (const { id } of stranded.filter((one) => one.withdrawn !== "current" && withdraws(state, this.#bounds, one))) {
      yield [`${id} withdraws`, change(state, id, { withdrawn: "current", isNoteUnseen: false }), true];
      if (faultsOf[Number(id)]?.includes("failed note"))
        yield [`${id} writes its withdrawal, and gets an error`, change(state, id, { withdrawn: "current", isNoteUnseen: true })];
    }
    if (state.claim === "sent") return yield ["the claim takes effect", { ...state, claim: "won", writes: NONE }, true];
    const isReady = (one: Replica): boolean =>
      state.inSync.includes(one.id) && one.sawQuorumLoss && (!promises || (one.withdrawn === "current" && !one.isNoteUnseen));
    const subsets = stranded.reduce<Replica[][]>((found, one) => found.flatMap((some) => [some, [...some, one]]), [[]]);
    for (const heard of subsets.slice(1)) {
      for (let empty = 0; empty <= emptyMax; empty += 1) {
        const source = claimant(state, this.#bounds, heard, empty);
        const label = `a survey finds [${heard.map(({ id }) => id)}] and ${empty} empty replicas`;
        // Such a restore may overlap the old cluster, so the search does not follow it.
        if (promises && !heard.some(({ id }) => state.inSync.includes(id)))
          yield [label, state, false, breachOfRestore(state, lease, heard, empty, source)];
        else if (source !== undefined)
          yield [
            `${label}, and ${source.id} claims`,
            { ...state, claim: "sent" },
            heard.length === stranded.length,
            breachOfClaim(state, heard, empty, source),
          ];
        else if (state.recordAge >= lease && heard.some(isReady) && !isQuorum(state, heard))
          yield [label, state, false, "a listed observer does not fail over after the lease"];
      }
    }
  }

  *#surroundings(state: State): Iterable<Move> {
    if (this.#has("outage"))
      yield [`the cluster ${state.hasBucket ? "loses" : "reaches"} the bucket`, { ...state, hasBucket: !state.hasBucket }];
    if (this.#has("client write") && mayWrite(state))
      yield [
        "a write is acknowledged",
        each(state, ({ link, lacks: { age } = { age: 0 } }) => link !== "connected" && { lacks: { age, span: age } }),
      ];
    const mayClose = state.newcomer?.startsWith("ready") ?? true;
    for (const { id, link, intent, withdrawn, sawQuorumLoss } of state.replicas.filter(({ role }) => role !== "removed")) {
      const event = (label: string, changes: Partial<Replica>): Move => [`${id} ${label}`, change(state, id, changes)];
      if (link !== "connected" && this.#bounds.isPermanent !== true) yield event("is connected", { link: "connected" });
      for (const fault of this.#bounds.faultsOf[Number(id)] ?? []) {
        if (fault === link) continue;
        if (fault === "slow" || fault === "cut off") yield event(`is ${fault}`, { link: fault });
        if (fault === "down") yield event("crashes", STOPPED);
        if (fault === "down" && sawQuorumLoss)
          yield event("crashes before it has noted the lost quorum", { ...STOPPED, sawQuorumLoss: false });
        if ((fault === "close" || fault === "leave") && link === "connected" && !intent && mayClose)
          yield event(`begins to ${fault}`, { intent: fault });
        if (fault === "lost note" && withdrawn)
          yield event("crashes, and loses its notes", {
            ...STOPPED,
            sawQuorumLoss: false,
            withdrawn: this.#bounds.trustsNotes ? undefined : "other",
          });
      }
    }
  }

  /** Stands in for Raft and `QuorumObserver.follow`. */
  #replicate(state: State): State {
    if (state.leader === undefined) return state;
    if (!hasQuorum(state) || !mayLead(state.replicas[Number(state.leader)]!)) return { ...state, leader: undefined, isRecorded: false };
    // A restarted replica also drops its notes when it serves on promises.
    const serves = state.leaseLeft + state.promisedLeft > 0;
    return each(state, (one) => {
      if (!hasLeader(state, one) || (one.hasList && !one.lacks && !one.sawQuorumLoss && !one.withdrawn)) return undefined;
      return {
        sawQuorumLoss: false,
        ...(one.link === "connected" && CAUGHT_UP),
        ...((one.isNoteUnseen ? state.leaseLeft > 0 : serves) && NO_NOTE),
      };
    });
  }

  #tick(state: State): State {
    const { lease, promises } = this.#bounds;
    const less = (ticks: number): number => Math.max(0, ticks - 1);
    const record = lease && { leaseLeft: less(state.leaseLeft), recordAge: Math.min(VOLUME_TIMEOUT, state.recordAge + 1) };
    return each({ ...state, ...(record || {}), syncedLeft: less(state.syncedLeft), promisedLeft: less(state.promisedLeft) }, (one) => ({
      lacks: one.lacks && { ...one.lacks, age: Math.min(LOSS_BOUND, one.lacks.age + 1) },
      sincePromise: promises && one.link !== "down" ? Math.min(PROMISE, one.sincePromise + 1) : 0,
    }));
  }

  #has(event: InSyncBounds["events"][number]): boolean {
    return this.#bounds.events.includes(event);
  }
}

function* deploy(state: State): Iterable<Move> {
  const { newcomer, hasBucket } = state;
  if (newcomer === "starting" && hasBucket) yield ["the new replica writes to the bucket", { ...state, newcomer: "tested" }, true];
  if ((newcomer === "starting" || newcomer === "tested") && becomesReady(state))
    yield ["the new replica is ready", { ...state, newcomer: newcomer === "tested" ? "ready" : "ready untested" }, true];
}

function mayLead({ role, link }: Replica): boolean {
  return role === "voter" && link === "connected";
}

function hasQuorum(state: State): boolean {
  return isQuorum(state, state.replicas.filter(mayLead));
}

/** Like the fence and `Permit.mayWrite`. A write may have committed before the leader was lost. */
function mayWrite({ list, leader, leaseLeft, promisedLeft, syncedLeft }: State): boolean {
  return leaseLeft + promisedLeft > 0 && (syncedLeft > 0 || (list?.awaited ?? []).every((id) => id === leader));
}

function commit(state: State, list: State["list"]): State {
  const writes = distinct(state.writes.map(({ listed }) => ({ listed, isCurrent: false })));
  return each({ ...state, list, proposal: undefined, isRecorded: false, writes }, ({ link }) => link !== "connected" && { hasList: false });
}

/** Marks the running replicas that have just lost their leader. */
function observeQuorumLoss(before: State, state: State): State {
  return each(
    state,
    (one) =>
      one.link !== "down" && !hasLeader(state, one) && hasLeader(before, before.replicas[Number(one.id)]!) && { sawQuorumLoss: true },
  );
}

function distinct(writes: readonly Write[]): Write[] {
  return [...new Set(writes.map((one) => JSON.stringify(one)))].sort().map((text) => JSON.parse(text));
}

function each(state: State, changesOf: (replica: Replica) => Partial<Replica> | false | undefined): State {
  const replicas = state.replicas.map((one) => {
    const changes = changesOf(one) || {};
    // `numbering` is much faster for an object that it has seen.
    for (const key of Object.keys(changes) as (keyof Replica)[]) if (changes[key] !== one[key]) return { ...one, ...changes };
    return one;
  });
  return { ...state, replicas };
}

function change(state: State, id: string, changes: Partial<Replica>): State {
  return each(state, (one) => one.id === id && changes);
}
