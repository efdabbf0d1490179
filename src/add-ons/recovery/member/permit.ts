import { addAbortListener, signalOf } from "../../../base/async/abort-listeners.ts";
import { hexId } from "../../../base/ids.ts";
import { CallDeadline } from "../../../server/calls/call-deadline.ts";
import type { CallContext } from "../../../server/calls/services.contract.ts";
import type { ServingMember } from "../../../server/wiring/add-ons.ts";
import { LOSS_BOUND_MS, PROMISE_MS } from "../protocol/in-sync-step.ts";
import { type Lease, Moment } from "./lease.ts";
import type { PeerReports } from "./peer-reports.ts";

/** As for proposals. */
const WAITERS_MAX = 100_000;

export class Permit {
  /** Every listed replica has all writes that were acknowledged before this moment. */
  readonly synced: Moment = new Moment();
  /** Every listed replica has given its promise since this moment. */
  readonly promised: Moment = new Moment();
  readonly #member: ServingMember;
  readonly #reports: PeerReports;
  readonly #lease: Lease;
  readonly #ownId: string;
  readonly #waiters = new Set<(mayWrite: boolean) => void>();

  constructor(member: ServingMember, reports: PeerReports, lease: Lease) {
    this.#lease = lease;
    this.#member = member;
    this.#reports = reports;
    this.#ownId = hexId(member.memberId);
    reports.listen(({ syncedMs, promisedMs }, since) => {
      this.synced.advance(since, syncedMs);
      this.promised.advance(since, promisedMs);
      this.wake();
    });
  }

  get isSynced(): boolean {
    return this.synced.isWithin(LOSS_BOUND_MS);
  }

  get isPromised(): boolean {
    return this.promised.isWithin(PROMISE_MS);
  }

  get mayWrite(): boolean {
    const { state, consensus } = this.#member;
    if (this.isSynced) return true;
    // A lowered format level ends the list in the log before that in the record.
    const recorded = this.#lease.beat?.inSync;
    if ((state.inSync?.awaited ?? recorded ?? []).every((id) => id === this.#ownId)) return true;
    // A leader without failover keeps no list, and failover is then inactive.
    const ofLeader = this.#reports.of(consensus.driver.leader);
    return recorded === undefined && ofLeader !== undefined && ofLeader.failsOver !== true;
  }

  /** See `ClusterManager.untilWritable`. */
  untilWritable(context: CallContext): Promise<boolean> | undefined {
    if (this.mayWrite) return undefined;
    const { deps, requestTimeoutMs, shutdown } = this.#member;
    if (shutdown.stopped !== undefined) return Promise.reject(shutdown.stopped);
    if (this.#waiters.size >= WAITERS_MAX) return Promise.resolve(false);
    const deadline = new CallDeadline(deps.clock, requestTimeoutMs, signalOf(context));
    return new Promise((resolve) => {
      const finish = (mayWrite: boolean): void => {
        deadline.done();
        this.#waiters.delete(finish);
        resolve(mayWrite);
      };
      this.#waiters.add(finish);
      if (deadline.aborted) finish(false);
      else addAbortListener(deadline, () => finish(false));
    });
  }

  /** To be called after any change that may end the waits. */
  wake(): void {
    const isStopped = this.#member.shutdown.stopped !== undefined;
    if (isStopped || this.mayWrite) for (const finish of this.#waiters) finish(!isStopped);
  }
}
