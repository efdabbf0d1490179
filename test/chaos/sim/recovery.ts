/**
 * Follows members that lost data, from the loss until they are healed, and checks what they do
 * meanwhile:
 *
 * - H1: a member never accepts log entries from a member of another history.
 * - H4: a rolled-back member does not vote against a reported commit (reported-commits.ts).
 * - O1: an operator's mistake never ends in a violated invariant.
 * - O2: once the cluster is healthy, the member catches up or stops. It does not run on unusable.
 * - O4: a member whose data is intact never enters quarantine.
 * - O5: a wiped member acknowledges entries only after a quarantine.
 */
import type { MemberId } from "../../../src/base/ids.ts";
import type { Message } from "../../../src/raft/index.ts";
import type { WalContents } from "../../../src/storage/wal/index.ts";
import { CLOCK_DRIFT } from "./availability-trial.ts";
import type { DataLossFault } from "./data-loss-faults.ts";
import type { Excuse } from "./exclusions.ts";
import { isExplainedByRollback, isMissingLeader, isStopOfMinority } from "./excuses.ts";
import { ForgottenPromises } from "./forgotten-promises.ts";
import type { Life, Machine } from "./machine.ts";
import { ReportedCommits } from "./reported-commits.ts";
import type { Violation } from "./violation.ts";
import { VoteMoves } from "./vote-moves.ts";
import type { World } from "./world.ts";

interface Loss {
  readonly kind: DataLossFault["kind"];
  /** Of a rolled-back member, until it enters quarantine. */
  promises: ForgottenPromises | undefined;
  /** How often the member has stopped by itself since. */
  stops: number;
}

/** The history that the run began with. */
const ORIGINAL = 0;
/** An empty log belongs to no history until its member follows a leader or becomes one. */
const NONE = -1;
/** A member may stop once or twice in order to heal. One that stops more often has given up. */
const STOPS_TO_GIVE_UP = 3;

export class Recovery {
  /** The promises that rolled-back members broke unknowingly, by their description. */
  readonly #excuses = new Map<Excuse, (violation: Violation) => boolean>();
  readonly #world: World;
  readonly #voteMoves: VoteMoves;
  readonly #losses = new Map<Machine, Loss>();
  readonly #histories = new Map<Machine, number>();
  readonly #reports = new WeakMap<Life, ReportedCommits>();
  #lastHistory = ORIGINAL;
  #grantsExcuses = true;

  constructor(world: World) {
    this.#world = world;
    this.#voteMoves = new VoteMoves(world);
  }

  /** `former` is the log that a rollback has replaced. */
  lost(machine: Machine, kind: Loss["kind"], former?: WalContents): void {
    machine.damaged = true;
    this.#voteMoves.failed(machine);
    this.#losses.set(machine, { kind, promises: former === undefined ? undefined : new ForgottenPromises(former), stops: 0 });
    if (kind === "restore") this.#beginHistory(machine);
    else if (kind !== "roll-back") this.#histories.set(machine, NONE);
  }

  /**
   * A cluster that has lost all its identity files makes up a new identity. A rollback past that
   * brings back the old one, which then looks like another history.
   */
  rolledBackOrigin(machine: Machine, from: string | undefined, to: string | undefined): void {
    if (from === undefined || to === undefined || from === to) return;
    const isOnlyRenamed = this.#lastHistory === ORIGINAL && this.#world.machines.every((one) => one.identitiesLost > 0);
    if (isOnlyRenamed)
      this.#excuses.set(`${machine.name} was rolled back to a replaced history identity (rollback-to-replaced-identity)`, isStopOfMinority);
  }

  /** The machine is healed, or has left the cluster to come back as a new member. */
  forget(machine: Machine): void {
    machine.damaged = false;
    machine.damagedAgain = false;
    machine.isOutsider = false;
    this.#losses.delete(machine);
    this.#histories.delete(machine);
  }

  /** From now on the peers of a rolled-back member respond in time. */
  withdrawExcuses(): void {
    this.#grantsExcuses = false;
  }

  /** Describes the broken promise or the loss that explains the violation, if one does. */
  excuseFor(violation: Violation): Excuse | undefined {
    for (const [excuse, explains] of this.#excuses) if (explains(violation)) return excuse;
    return isMissingLeader(violation) ? this.#voteMoves.describeLoss() : undefined;
  }

  hasLostData(machine: Machine): boolean {
    return this.#losses.has(machine);
  }

  hasOwnHistory(machine: Machine): boolean {
    return this.#historyOf(machine) > ORIGINAL;
  }

  afterEvent(machine: Machine, life: Life): void {
    const { server } = life;
    if (server === undefined || life.dead) return;
    if (!machine.damaged) {
      // This runs after every event, and `outage` is cheaper to read than the raft status.
      if (server.outage !== undefined && machine.isQuarantined)
        this.#world.violate("O4", `${machine.name} is in quarantine, but lost nothing`);
      return;
    }
    const loss = this.#losses.get(machine);
    if (machine.isQuarantined) {
      if (!life.wasQuarantined) this.#histories.set(machine, NONE);
      life.wasQuarantined = true;
      if (loss !== undefined) loss.promises = undefined;
      return;
    }
    const hasWaited = (this.#world.now - life.startedAt) * CLOCK_DRIFT >= this.#world.plan.settings.electionMs;
    const breach = this.#reportsOf(machine)?.breach(server.raftStatus(), server.state.confState.voters, hasWaited);
    if (breach !== undefined) this.#world.violate("H4", `${machine.name} ${breach}`);
    if (server.isLeader && this.#historyOf(machine) === NONE) this.#beginHistory(machine);
    if (life.wasQuarantined && !machine.damagedAgain && !machine.isOutsider) {
      this.#world.trace(machine.name, "counts as healthy again");
      life.wasQuarantined = false;
      this.forget(machine);
    } else if (server.isLeader && loss?.promises?.areKeptBy(server) === false) this.#excuse(server.memberId, "leads", false);
  }

  received(message: Message, from: Machine, to: Machine): void {
    if (this.#historyOf(from) === ORIGINAL && to.server !== undefined) this.#reportsOf(to)?.received(message);
  }

  /** Undefined unless the member was rolled back. etcd's messages carry no commit index. */
  #reportsOf(machine: Machine): ReportedCommits | undefined {
    const { life } = machine;
    if (life === undefined || this.#losses.get(machine)?.promises === undefined || this.#world.plan.etcd !== undefined) return undefined;
    if (!this.#reports.has(life)) this.#reports.set(life, new ReportedCommits());
    return this.#reports.get(life);
  }

  sent(message: Message, from: Machine, to: Machine): void {
    if (message.type === "append-request") this.#voteMoves.sent(message.entries);
    // A member that heals after a flipped bit has no loss, but must join its leader's history too.
    if (this.#losses.size === 0 && this.#histories.size === 0) return;
    const breach = from.server === undefined ? undefined : this.#losses.get(from)?.promises?.breachIn(message, from.server);
    if (breach !== undefined) this.#excuse(message.from, breach, !message.type.startsWith("vote-"));
    // The first entries name the founders, and are equal in all histories with the same flags.
    if (message.type !== "append-response" || message.rejected || message.index <= this.#world.founders) return;
    const [own, leaders] = [this.#historyOf(from), this.#historyOf(to)];
    // A late response can be addressed to a leader that has lost its data since.
    if (own === leaders || to.server?.isLeader !== true || to.server.term !== message.term) return;
    if (own === NONE && leaders === ORIGINAL && this.#skippedQuarantine(from)) {
      this.#world.violate("O5", `${from.name} was wiped, and acknowledges entry ${message.index} as if it had lost nothing`);
    } else if (own === NONE) this.#histories.set(from, leaders);
    else this.#world.violate("H1", `${from.name} of history ${own} accepts entry ${message.index} from ${to.name} of history ${leaders}`);
  }

  /** The member has stopped by itself, or has not started. */
  stopped(machine: Machine, isInvariant: boolean, message: string): void {
    this.#voteMoves.failed(machine);
    const loss = this.#losses.get(machine);
    if (loss === undefined) return;
    loss.stops += 1;
    if (isInvariant && !machine.damagedAgain) this.#world.violate("O1", `after a ${loss.kind}, ${machine.name} ends with: ${message}`);
  }

  /** Members that lost data or are in quarantine, and have neither caught up nor given up. */
  unsettled(): Machine[] {
    const { oracle, machines } = this.#world;
    const members = [...oracle.conf.voters, ...oracle.conf.learners];
    return machines.filter((machine) => {
      if (machine.memberId === undefined || !members.includes(machine.memberId) || machine.retired !== undefined) return false;
      if (machine.isQuarantined) return true;
      const loss = this.#losses.get(machine);
      return loss !== undefined && loss.stops < STOPS_TO_GIVE_UP && machine.server?.appliedIndex !== oracle.log.length;
    });
  }

  /** An etcd leader cannot tell a member that it has run before. */
  #skippedQuarantine(machine: Machine): boolean {
    const isWiped = this.#losses.get(machine)?.kind === "wipe" && !machine.isOutsider && this.#world.plan.etcd === undefined;
    return isWiped && !machine.isQuarantined && machine.life?.wasQuarantined === false;
  }

  #historyOf(machine: Machine): number {
    return this.#histories.get(machine) ?? ORIGINAL;
  }

  #beginHistory(machine: Machine): void {
    this.#lastHistory += 1;
    this.#histories.set(machine, this.#lastHistory);
  }

  #excuse(member: MemberId, what: string, followsDeposedLeader: boolean): void {
    const excuse: Excuse = `${this.#world.nameOf(member)} ${what} before anything revealed its rollback (undetected-rollback)`;
    if (this.#excuses.has(excuse) || !this.#grantsExcuses) return;
    this.#excuses.set(excuse, (violation) => isExplainedByRollback(violation, member, followsDeposedLeader));
    this.#world.trace("world", `from here on Raft is not safe: ${excuse}`);
  }
}
