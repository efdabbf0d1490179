/**
 * Recognizes "loss-while-votes-move" of exclusions.ts. A flipped bit shows only when it is read, so
 * `mayDamage` cannot keep it away from the moment between a demotion and the promotion.
 */
import type { LogIndex, MemberId, Term } from "../../../src/base/ids.ts";
import type { Entry } from "../../../src/raft/index.ts";
import type { Excuse } from "./exclusions.ts";
import type { Machine } from "./machine.ts";
import type { World } from "./world.ts";

/** In election timeouts. A leader that takes longer to promote the spare has no excuse. */
const PROMOTION_WITHIN = 3;

/** The moment at which a leader first sent a configuration change. */
interface Change {
  readonly sentMs: number;
  readonly running: ReadonlySet<MemberId | undefined>;
  readonly failedSoonAfter: Set<MemberId | undefined>;
}

const isRunning = (machine: Machine): boolean => machine.server !== undefined && !machine.isQuarantined;

export class VoteMoves {
  readonly #world: World;
  readonly #changes = new Map<`${Term}/${LogIndex}`, Change>();

  constructor(world: World) {
    this.#world = world;
  }

  sent(entries: readonly Entry[]): void {
    const { machines, now, plan } = this.#world;
    if (plan.joinFounders === undefined) return;
    for (const { type, term, index } of entries) {
      if (type !== "conf-change" || this.#changes.has(`${term}/${index}`)) continue;
      const running = new Set(machines.filter(isRunning).map(({ memberId }) => memberId));
      this.#changes.set(`${term}/${index}`, { sentMs: now, running, failedSoonAfter: new Set() });
    }
  }

  /** The member has lost its data, or has stopped by itself. */
  failed({ memberId }: Machine): void {
    const { now, plan } = this.#world;
    for (const { sentMs, failedSoonAfter } of this.#changes.values()) {
      if (now - sentMs <= PROMOTION_WITHIN * plan.settings.electionMs) failedSoonAfter.add(memberId);
    }
  }

  /** Describes the loss, if it has left the cluster with one of two voters. */
  describeLoss(): Excuse | undefined {
    const { oracle, byMember } = this.#world;
    const last = oracle.confs.findLastIndex(({ conf }) => conf.voters.length !== 2);
    const [before, after] = oracle.confs.slice(last);
    if (before?.conf.voters.length !== 3 || after === undefined) return undefined;
    const { voters, learners } = after.conf;
    const isMove = before.conf.learners.length > 0 && learners.length > before.conf.learners.length;
    const change = this.#changes.get(`${oracle.log[after.index - 1]?.term as Term}/${after.index}`);
    if (!isMove || change === undefined || !voters.every((id) => change.running.has(id))) return undefined;
    const lost = voters.filter((id) => change.failedSoonAfter.has(id)).map((id) => byMember.get(id));
    const name = lost.find((one) => one?.damaged === true && !isRunning(one))?.name;
    return name === undefined
      ? undefined
      : `${name} lost its data just after the leader had begun to move another voter's vote (loss-while-votes-move)`;
  }
}
