/** Requests the other members' lease reports, and keeps the last one of each. */
import { EMPTY_BYTES, utf8Text } from "../../../base/bytes/bytes.ts";
import { EtcdError } from "../../../base/errors.ts";
import type { MemberId } from "../../../base/ids.ts";
import { CallDeadline } from "../../../server/calls/call-deadline.ts";
import type { ServingMember } from "../../../server/wiring/add-ons.ts";
import { type Beat, Stopwatch } from "./lease.ts";

export interface LeaseReport {
  /** It serves only within a lease on the record. */
  readonly enforces: boolean;
  readonly beat: Beat | undefined;
  /** See `Heartbeat.recordId`. */
  readonly recordId: string;
  /** It runs with failover, whether or not it pauses without the bucket. */
  readonly failsOver: boolean;
  /** It also has a lasting disk, and takes over as one of a pair. 0.10.0 does not report it. */
  readonly takesOver?: boolean | undefined;
  /** See `SharingProof.id`. */
  readonly contentId?: string | undefined;
  /** It lets no failover begin for `PROMISE_MS`. */
  readonly promises?: boolean;
  /** The ages of `Permit.synced` and `Permit.promised`. */
  readonly syncedMs?: number | undefined;
  readonly promisedMs?: number | undefined;
}

/** `since` began before the request. */
type Listener = (report: LeaseReport, since: Stopwatch, from: MemberId) => void;

/** For a member without a record. */
const NO_RECORD: LeaseReport = { enforces: false, failsOver: false, beat: undefined, recordId: "" };

export class PeerReports {
  readonly #member: ServingMember;
  readonly #signal: AbortSignal;
  readonly #last = new Map<MemberId, LeaseReport>();
  readonly #pending = new Map<MemberId, Promise<void>>();
  readonly #listeners: Listener[] = [];

  constructor(member: ServingMember, signal: AbortSignal) {
    this.#member = member;
    this.#signal = signal;
  }

  of(id: MemberId): LeaseReport | undefined {
    return this.#last.get(id);
  }

  listen(listener: Listener): void {
    this.#listeners.push(listener);
  }

  /** Each connected peer has at most one pending request. Never rejects. */
  async request(ids: readonly MemberId[]): Promise<void> {
    const { transport, state } = this.#member;
    for (const id of this.#last.keys()) if (state.membership.get(id) === undefined) this.#last.delete(id);
    for (const id of ids) {
      if (this.#pending.has(id) || transport.activeSince(id) === undefined) continue;
      const receiving = this.#receive(id).finally(() => this.#pending.delete(id));
      this.#pending.set(id, receiving);
    }
    await Promise.all(ids.map((id) => this.#pending.get(id)));
  }

  async #receive(id: MemberId): Promise<void> {
    const { transport, deps, config } = this.#member;
    const [since, deadline] = [new Stopwatch(this.#member), new CallDeadline(deps.clock, config.electionMs, this.#signal)];
    let report = NO_RECORD;
    try {
      report = JSON.parse(utf8Text(await transport.request(id, "autopilot", EMPTY_BYTES, { signal: deadline.signal }))).lease ?? NO_RECORD;
    } catch (error) {
      // etcd does not know the request.
      if (!(EtcdError.is(error) && error.reason === "unknown-method")) return;
    } finally {
      deadline.done();
    }
    this.#last.set(id, report);
    for (const listener of this.#listeners) listener(report, since, id);
  }
}
