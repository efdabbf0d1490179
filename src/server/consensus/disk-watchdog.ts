/**
 * Watches this member's disk. A member whose disk lags reports itself not ready, and a leader also
 * transfers leadership to a member that keeps up. Raft does not notice such a leader by itself,
 * because heartbeats do not touch the disk. See docs/internals/adr/0007-leases-and-slow-disks.md.
 *
 * Safety never depends on this file: a leadership transfer is always allowed.
 *
 * Limits:
 * - A disk is compared only while there are writes, and two voters never transfer leadership.
 * - etcd members do not report their applied index. Unless the other holdfast voters are a quorum,
 *   a leader transfers only for a slow WAL. With a slow store, it stays ready, and rejects writes
 *   while too many entries or bytes are unapplied.
 * - Writes that were forwarded during a transfer time out if it fails, or if the cluster has or had
 *   etcd members.
 *
 * A member lags when its WAL or store has taken about three times as long as a quorum of the
 * others, for about an election timeout (`disk-lag.ts`, `read-comparison.ts`). Readiness also fails
 * when no WAL write has completed for two election timeouts, or one read of the store takes five.
 */
import * as api from "../../api/index.ts";
import { EMPTY_BYTES } from "../../base/bytes/bytes.ts";
import type { Clock } from "../../base/clock.ts";
import { hexId, type LogIndex, type MemberId, NO_MEMBER } from "../../base/ids.ts";
import type { Logger } from "../../base/logger.ts";
import type { RowLoad } from "../../mvcc/index.ts";
import type { PeerTransport } from "../../net/peer/index.ts";
import { CallDeadline } from "../calls/call-deadline.ts";
import { DiskLag } from "./disk-lag.ts";
import type { Leadership } from "./leadership.ts";
import type { RaftDriver } from "./raft-driver.ts";
import { ReadComparison } from "./read-comparison.ts";
import { chooseSuccessor } from "./successor-choice.ts";
import { HELPED_AFTER, TransferBackoff } from "./transfer-backoff.ts";

export interface DiskWatchdogOptions {
  readonly clock: Clock;
  /** See `ServerDependencies.realMs`. */
  realMs(): number;
  readonly logger: Logger;
  readonly driver: Pick<RaftDriver, "isLeader" | "commit" | "appendedIndex" | "durableIndex">;
  readonly leadership: Pick<Leadership, "leader" | "successors" | "transfer">;
  readonly transport: Pick<PeerTransport, "request" | "kindOf">;
  readonly heartbeatMs: number;
  readonly electionTicks: number;
  voterCount(): number;
  appliedIndex(): LogIndex;
  /** The apply loop is busy with one large request, and no read waits for the disk. */
  appliesLongRequest(): boolean;
  /** The rows that the apply loop waits for. */
  applierLoad(): RowLoad | undefined;
  /** See `Backend.tickReads`. */
  tickReads(): number;
  /** Called once per election timeout while a read of the store hangs. */
  onHungRead(problem: string): void;
  onSlowDisk(slow: boolean): void;
  onTransfer(): void;
}

/** Every problem starts with this. */
const SLOW_DISK = "slow disk: ";
const HUNG_DISK = `${SLOW_DISK}no WAL fsync has completed`;
/** Election timeouts without a completed WAL write, after which the disk counts as hung. */
const HUNG_AFTER = 2;
/** The same for one read of the store, which may be much larger than a write. */
const READ_HUNG_AFTER = 5;
/** Election timeouts between two transfers. A transfer that fails blocks writes for one. */
const TRANSFER_EVERY = 5;
/** Heartbeat intervals for which a leader waits for the status of a possible successor. */
const SUCCESSOR_STATUS_TICKS = 2;

/** Whether an error in a member's status says that its disk hangs. */
export function isHungDisk(problem: string | undefined): boolean {
  return problem?.startsWith(HUNG_DISK) === true;
}

function reportsSlowDisk({ errors }: api.StatusResponse): boolean {
  return errors.some((error) => error.startsWith(SLOW_DISK));
}

export class DiskWatchdog {
  readonly #options: DiskWatchdogOptions;
  readonly #wal: DiskLag;
  readonly #store: DiskLag;
  /** The applied index that each peer reported last. */
  readonly #peersApplied = new Map<MemberId, LogIndex>();
  readonly #reads: ReadComparison;
  #hungReadTicks = 0;
  readonly #fetching = new Set<MemberId>();
  #tickedMs = Number.NEGATIVE_INFINITY;
  #commitAtTick: LogIndex = 0;
  /** The commit index one tick earlier. A follower that keeps up has applied it. */
  #dueIndex: LogIndex = 0;
  readonly #backoff: TransferBackoff;
  /** The last leader other than this member, until this member has taken over. */
  #predecessor: MemberId = NO_MEMBER;
  #isCheckingPredecessor = false;
  #transferredMs = Number.NEGATIVE_INFINITY;
  #ticksUntilTransfer = 0;
  #failedTarget: MemberId = NO_MEMBER;
  #problem: string | undefined;

  constructor(options: DiskWatchdogOptions) {
    this.#options = options;
    this.#wal = new DiskLag(options.electionTicks);
    this.#backoff = new TransferBackoff(options.electionTicks);
    this.#store = new DiskLag(options.electionTicks);
    this.#reads = new ReadComparison({
      nowMs: () => options.clock.monotonicMs(),
      readOn: async (id, rows) => (await this.#statusOf(id, READ_HUNG_AFTER * options.electionTicks, rows)) !== undefined,
    });
  }

  /** Why this member is not ready; undefined while its disk keeps up. */
  get problem(): string | undefined {
    return this.#problem;
  }

  /** To be called once per heartbeat interval. */
  tick(): void {
    const { driver, heartbeatMs } = this.#options;
    // A test clock that runs ahead must not make a real disk look slow.
    const nowMs = this.#options.realMs();
    if (nowMs - this.#tickedMs < heartbeatMs / 2) return;
    this.#tickedMs = nowMs;

    const { appendedIndex, durableIndex, commit } = driver;
    [this.#dueIndex, this.#commitAtTick] = [this.#commitAtTick, commit];
    // An entry that is committed but not durable here is durable on a quorum of the others.
    this.#wal.tick({ given: appendedIndex, done: durableIndex, doneByOthers: commit });
    this.#watchStore(Math.min(commit, durableIndex));
    this.#hungReadTicks = this.#options.tickReads();
    this.#report();
    if (this.#hungRead !== undefined && this.#hungReadTicks % this.#options.electionTicks === 0) this.#options.onHungRead(this.#hungRead);
    this.#watchLeadership();

    if (this.#ticksUntilTransfer > 0) this.#ticksUntilTransfer -= 1;
    else if (driver.isLeader && (this.#wal.outrun || this.#store.outrun)) void this.#transfer();
  }

  /** The best voter to take over. Undefined if there is none, or if this member does not lead. */
  chooseSuccessor(isEligible: (id: MemberId) => boolean = () => true): Promise<MemberId | undefined> {
    const { driver, leadership, transport } = this.#options;
    return chooseSuccessor({
      candidates: () => (driver.isLeader ? leadership.successors().filter(({ id }) => isEligible(id)) : []),
      dueIndex: () => this.#dueIndex,
      reportOf: async (id) => {
        if (transport.kindOf?.(id) === "etcd") return { appliedIndex: undefined, hasSlowDisk: false };
        const status = await this.#statusOf(id, SUCCESSOR_STATUS_TICKS);
        return status && { appliedIndex: status.raftAppliedIndex, hasSlowDisk: reportsSlowDisk(status) };
      },
    });
  }

  #watchLeadership(): void {
    const { driver, leadership } = this.#options;
    if (driver.isLeader) {
      this.#backoff.tick({ lagging: this.#problem !== undefined });
      if (this.#predecessor !== NO_MEMBER) void this.#checkPredecessor(this.#predecessor);
      this.#predecessor = NO_MEMBER;
    } else if (leadership.leader !== NO_MEMBER) this.#predecessor = leadership.leader;
  }

  /**
   * A leader that has handed over reports its slow disk for at least another election timeout.
   * Without its status, the evidence is that leadership came back soon after a transfer.
   */
  async #checkPredecessor(id: MemberId): Promise<void> {
    this.#isCheckingPredecessor = true;
    const status = await this.#statusOf(id);
    this.#isCheckingPredecessor = false;
    const { realMs, heartbeatMs, electionTicks } = this.#options;
    const cameBack = realMs() - this.#transferredMs < HELPED_AFTER * electionTicks * heartbeatMs;
    this.#backoff.onTakeover({ predecessorLags: status === undefined ? cameBack : reportsSlowDisk(status) });
  }

  /** Raft does not carry applied indexes, so a leader that waits for its store requests them. */
  #watchStore(applicable: LogIndex): void {
    const options = this.#options;
    const done = options.appliesLongRequest() ? applicable : options.appliedIndex();
    const peers = options.driver.isLeader && done < applicable ? options.leadership.successors() : [];
    const applied = peers.map(({ id }) => this.#peersApplied.get(id) ?? 0).sort((a, b) => b - a);
    const ids = peers.map(({ id }) => id);
    const load = ids.length === 0 ? undefined : options.applierLoad();
    // The others may have skipped these rows. So the wait counts only if they read them faster,
    // or if it hangs: a comparison may have failed, and is not repeated.
    if (load === undefined || this.#hungRead !== undefined || this.#reads.fasterPeers(load, ids) >= this.#quorum)
      this.#store.tick({ given: applicable, done, doneByOthers: applied[this.#quorum - 1] ?? 0 });
    if (ids.length === 0) {
      this.#peersApplied.clear();
      this.#reads.clear();
    }
    for (const id of ids) void this.#fetchApplied(id);
  }

  async #fetchApplied(id: MemberId): Promise<void> {
    if (this.#fetching.has(id)) return;
    this.#fetching.add(id);
    const status = await this.#statusOf(id);
    this.#fetching.delete(id);
    // A member that has recently lagged itself is no evidence of a better disk.
    this.#peersApplied.set(id, status === undefined || reportsSlowDisk(status) ? 0 : status.raftAppliedIndex);
  }

  /** The peer first reads the rows with the keys in `rows`. */
  async #statusOf(
    id: MemberId,
    withinTicks: number = this.#options.electionTicks,
    rows: Uint8Array = EMPTY_BYTES,
  ): Promise<api.StatusResponse | undefined> {
    const { clock, transport, heartbeatMs } = this.#options;
    const deadline = new CallDeadline(clock, withinTicks * heartbeatMs, undefined);
    try {
      return api.StatusResponse.decode(await transport.request(id, "status", rows, { signal: deadline.signal }));
    } catch {
      // It is down or healing, or it runs etcd, which does not serve this request.
      return undefined;
    } finally {
      deadline.done();
    }
  }

  get #quorum(): number {
    return Math.floor(this.#options.voterCount() / 2) + 1;
  }

  #report(): void {
    const { logger, driver } = this.#options;
    const problem = this.#diagnose();
    if (problem === this.#problem) return;
    this.#problem = problem;
    this.#options.onSlowDisk(problem !== undefined);
    const indexes = {
      "last-index": driver.appendedIndex,
      "durable-index": driver.durableIndex,
      "commit-index": driver.commit,
      "applied-index": this.#options.appliedIndex(),
    };
    if (problem === undefined) logger.info(indexes, "the disk has recovered; this member is ready again");
    else
      logger.warn({ reason: problem, ...indexes }, "this member is not ready because its disk is slow; check the disk's latency and load");
  }

  #diagnose(): string | undefined {
    const { electionTicks, heartbeatMs } = this.#options;
    const hungTicks = HUNG_AFTER * electionTicks;
    if (this.#wal.stuckTicks >= hungTicks) return `${HUNG_DISK} for more than ${hungTicks * heartbeatMs} ms`;
    if (this.#hungRead !== undefined) return this.#hungRead;
    if (this.#wal.lagging) return `${SLOW_DISK}WAL fsyncs take much longer than on the other members`;
    if (this.#store.lagging) return `${SLOW_DISK}applying entries to the store takes much longer than on the other members`;
    return undefined;
  }

  get #hungRead(): string | undefined {
    const { electionTicks, heartbeatMs } = this.#options;
    const hungTicks = READ_HUNG_AFTER * electionTicks;
    return this.#hungReadTicks < hungTicks
      ? undefined
      : `${SLOW_DISK}a read of the store has not completed for ${hungTicks * heartbeatMs} ms`;
  }

  async #transfer(): Promise<void> {
    const { leadership, logger, electionTicks } = this.#options;
    if (this.#isCheckingPredecessor || !this.#backoff.allows(Math.max(this.#wal.stuckTicks, this.#store.stuckTicks))) return;
    const needed = this.#wal.outrun ? 0 : this.#options.appliedIndex() + 1;
    const healthy = leadership.successors().flatMap(({ id }) => ((this.#peersApplied.get(id) ?? 0) >= needed ? [id] : []));
    // The successor must win its election and commit without this member.
    if (healthy.length < this.#quorum) return;
    this.#ticksUntilTransfer = TRANSFER_EVERY * electionTicks;
    const to = await this.chooseSuccessor((id) => healthy.includes(id) && id !== this.#failedTarget);
    if (to === undefined) {
      this.#ticksUntilTransfer = 0;
      return;
    }
    this.#failedTarget = NO_MEMBER;
    logger.warn({ transferee: hexId(to), reason: this.#problem }, "transferring leadership because of a slow disk");
    this.#transferredMs = this.#options.realMs();
    this.#options.onTransfer();
    try {
      await leadership.transfer(to, { untilAborted: true });
      this.#ticksUntilTransfer = 0;
    } catch (error) {
      this.#failedTarget = to;
      logger.warn({ error: String(error), transferee: hexId(to) }, "leadership transfer failed");
    }
  }
}
