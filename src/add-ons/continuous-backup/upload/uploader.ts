/**
 * Runs the continuous backup of one member (docs/internals/adr/0016-continuous-backup.md).
 *
 * The leader uploads. The other members check the bucket now and then, and take over if the archive
 * stops growing: the leader may be etcd, or lack the setting or the credentials. Nothing here is
 * awaited by a write, and it is safe for several members to upload at the same time.
 *
 * Invariant: a healthy bucket has no gap across leader changes, restarts and compactions, within
 * the limits listed below. A client's compaction waits until its revision is archived or a
 * second old.
 *
 * Invariant: the bucket cannot hurt the cluster. Without failover, no write waits for it, and
 * nothing is spooled to disk. The journal drops its oldest entries. Every request has a deadline. A
 * snapshot that delays a compaction is aborted after 15 minutes, or as soon as the quota or the
 * memory is 90 % full. A hung mount cannot fill the WAL's thread pool.
 *
 * Invariant: a reported revision is restorable. It has a complete snapshot, and the periodic check
 * withdraws it when it finds damage.
 *
 * Limits:
 * - A gap is possible with a healthy bucket if an automatic compaction reaches the last second of
 *   writes, or any compaction comes during a leader change, and the next leader lacks the journal.
 * - The check of a member's history (`evidence.ts`) can miss a rolled-back cluster whose log no
 *   longer has the point's entry, and which wrote the same key, value and version at the point's
 *   revision.
 * - Two running copies of a cluster share a timeline for up to a minute, on separate branches. A
 *   restore compares those that follow its snapshot.
 * - A migration or an upgrade that gives a cluster its first history identity starts a new
 *   timeline. The uploader moves to it before its next upload, because the other members look only
 *   there.
 *
 * For the retention, the longest time for which the cluster was stopped or idle counts as at most
 * two snapshot intervals.
 */

import { InvariantError } from "../../../base/assert.ts";
import { pauseUnlessAborted, settlesWithin, unlessAborted } from "../../../base/async/waiting.ts";
import type { Clock } from "../../../base/clock.ts";
import { type LogIndex, NO_MEMBER, type Revision, type Term } from "../../../base/ids.ts";
import { damageIn } from "../../../server/failures/damage.ts";
import type { BackupStatus, ContinuousBackup } from "../../../server/member/add-ons.contract.ts";
import type { BackendBatch } from "../../../storage/backend/index.ts";
import { type ArchiveObject, newestOf, timelineOf } from "../format/names.ts";
import { Audit } from "./audit.ts";
import type { UploadContext, UploaderParts, UploadOwner } from "./context.ts";
import { Expiry } from "./expiry.ts";
import { Failures, type Task } from "./failures.ts";
import { type HeldCopy, holdCopy } from "./held-copy.ts";
import { Journal } from "./journal.ts";
import { chooseTail, findNewest, listRecent } from "./locate.ts";
import { prune } from "./prune.ts";
import { TimelineWriter } from "./timeline-writer.ts";
import { Waiters } from "./waiters.ts";

const LEADER_POLL_MS = 500;
/** After a quiet time, this many uploads start without a pause. */
const BURST_UPLOADS = 4;
/** A healthy archive has every change that is older. */
const HEALTHY_LAG_MS = 1000;
const FLUSH_MS = 3000;
/** Between a follower's checks of the bucket. */
const STANDBY_MS = 10_000;
/** Each follower waits this much longer than the one before it in the member list. */
const TAKEOVER_STEP_MS = 5000;

export class Uploader implements ContinuousBackup {
  readonly owner: UploadOwner | undefined;
  readonly #context: UploadContext;
  readonly #member: UploaderParts;
  readonly #clock: Clock;
  readonly #abort = new AbortController();
  readonly #journal: Journal;
  readonly #writer: TimelineWriter;
  readonly #failures: Failures;
  readonly #waiters: Waiters;
  readonly #audit: Audit;
  readonly #expiry: Expiry;
  /** The main loop, and the tasks that run beside it. They never reject. */
  readonly #running = new Map<Task, Promise<void>>();
  #uploading = false;
  /** Set while this member uploads as a follower. */
  #takeover: { readonly term: Term; readonly index: LogIndex } | undefined;
  /** When the uploader last looked for the tail, in monotonic ms. */
  #locatedMs = Number.NEGATIVE_INFINITY;
  #isCheckDue = false;
  #hasPruned = false;
  /** When the next upload may start, in monotonic ms. */
  #nextUploadMs = Number.NEGATIVE_INFINITY;
  #flushes = 0;
  /** The newest point that this member has written or listed. */
  #archived: ArchiveObject | undefined;
  /** The last such point that had a snapshot to build on. Undefined after damage. */
  #restorable: ArchiveObject | undefined;
  /** The time of the oldest change that is not known to be archived, in ms since 1970. */
  #pendingSinceMs: number | undefined;
  /** The time since which the uploader has no snapshot to build on. */
  #unrestorableSinceMs: number | undefined;
  /** A follower's last check failed, or found the archive lagging. */
  #seemsLate = false;
  #isReady = false;
  /** Set by `drain` and by `uploadWithoutLeader`. */
  #isLast = false;
  #isStranded = false;
  /** It drains, and has found the archive ahead of itself. */
  #isOvertaken = false;

  constructor(context: Omit<UploadContext, "signal">, createOwner?: (context: UploadContext) => UploadOwner) {
    const { member, limits } = context;
    this.#context = { ...context, signal: this.#abort.signal };
    this.owner = createOwner?.(this.#context);
    this.#member = member;
    this.#clock = member.deps.clock;
    this.#journal = new Journal(member.state.appliedIndex, limits.journalBytes);
    this.#writer = new TimelineWriter(this.#context, this.#journal);
    this.#failures = new Failures(this.#clock, member.deps.logger, (text) => this.#warn(text));
    this.#audit = new Audit(this.#context, this.#writer);
    this.#expiry = new Expiry(this.#clock, context.config);
    this.#waiters = new Waiters(this.#clock);
    this.#pendingSinceMs = this.#clock.wallMs();
    this.#running.set("changes", this.#run());
  }

  get status(): BackupStatus {
    const now = this.#clock.wallMs();
    const sinceMs = Math.min(this.#pendingSinceMs ?? now, this.#unrestorableSinceMs ?? now, now);
    return {
      url: this.#context.config.address.url,
      uploading: this.#uploading,
      lagMs: this.#uploading || this.#seemsLate ? now - sinceMs : 0,
      archivedRevision: this.#restorable?.revision ?? 0,
      lastSnapshotMs: this.#uploading ? this.#writer.snapshot?.timeMs : undefined,
      lastError: this.#failures.last,
      failing: this.#failures.any,
      failures: this.#failures.total,
      uploadedBytes: this.#writer.uploadedBytes,
    };
  }

  onEntry(batch: BackendBatch): void {
    const { appliedIndex: index, store } = this.#member.state;
    const timeMs = Math.ceil(this.#clock.wallMs());
    if (this.#journal.add({ index, revision: store.revision, timeMs }, batch)) this.#pendingSinceMs ??= timeMs;
    this.#waiters.check();
  }

  /**
   * After a crash, the archive continues from the store's revisions. A compaction must therefore
   * not overtake a healthy archive.
   */
  async beforeCompaction(revision: Revision): Promise<void> {
    if (this.#failures.count("changes") > 0 || revision > this.#member.state.store.revision) return;
    const isArchived = (): boolean => (this.#archived?.revision ?? 0) >= revision;
    const ageMs = this.#clock.wallMs() - (this.#journal.find((mark) => mark.revision >= revision)?.timeMs ?? 0);
    if (ageMs < HEALTHY_LAG_MS) await this.#hurry(isArchived, HEALTHY_LAG_MS - Math.max(0, ageMs));
  }

  async flush(isFinal: boolean): Promise<void> {
    if (!this.#isResponsible || !this.#member.publisher.published || this.owner?.rejection !== undefined) return;
    const index = this.#journal.last?.index ?? 0;
    await this.#hurry(() => this.#hasSaved(index) || this.#failures.count("changes") > 1, FLUSH_MS);
    if (isFinal && !this.#hasSaved(index) && this.#isResponsible)
      this.#warn(`the member stops before its last changes are in the backup: ${this.#failures.last?.message ?? "the upload is too slow"}`);
  }

  async drain(sinceMs: number): Promise<boolean> {
    this.#isLast = this.#context.config.flushTimeoutMs > 0;
    // When all workers stop, the last one may close a member that it has only just started.
    if (this.#isLast && this.#member.state.membership.size === 1) await this.#waiters.until(() => this.#isReady, FLUSH_MS);
    return this.#untilSaved(sinceMs);
  }

  async uploadWithoutLeader(): Promise<void> {
    if (this.#isStranded || this.#pendingSinceMs === undefined || this.#context.config.flushTimeoutMs === 0) return;
    this.#isStranded = true;
    await this.#untilSaved(this.#clock.monotonicMs());
    this.#isStranded = false;
    this.#waiters.check();
  }

  async #untilSaved(sinceMs: number): Promise<boolean> {
    if (!this.#isReady) return false;
    this.#isOvertaken = false;
    const index = this.#journal.last?.index ?? 0;
    const isSaved = (): boolean => this.#hasSaved(index) || this.#isOvertaken;
    const leftMs = sinceMs + this.#context.config.flushTimeoutMs - this.#clock.monotonicMs();
    await this.#hurry(() => isSaved() || this.#failures.isLasting("changes"), leftMs);
    return isSaved();
  }

  /** It uploads without a quorum. */
  get #isDraining(): boolean {
    return this.#isLast || (this.#isStranded && this.#member.consensus.driver.leader === NO_MEMBER);
  }

  get isBehind(): boolean {
    return this.#pendingSinceMs !== undefined || this.#restorable !== this.#archived;
  }

  get timeline(): string | undefined {
    return this.#restorable && timelineOf(this.#restorable);
  }

  #hasSaved(index: LogIndex): boolean {
    return this.#writer.snapshot !== undefined && this.#writer.canAppend && (this.#archived?.index ?? 0) >= index;
  }

  #warn(text: string): void {
    this.#member.observer.onWarning?.("HOLDFAST_BACKUP_FAILING", text);
  }

  /** Uploads without pauses until the condition holds. */
  async #hurry(isDone: () => boolean, ms: number): Promise<void> {
    this.#flushes += 1;
    this.#waiters.check();
    await this.#waiters.until(isDone, ms);
    this.#flushes -= 1;
  }

  async close(): Promise<void> {
    this.#abort.abort(new Error("the member is stopping"));
    this.#waiters.close();
    while (this.#running.size > 0) await Promise.all(this.#running.values());
    await this.owner?.closed();
    this.#context.bucket.close();
  }

  get #isStopped(): boolean {
    return this.#abort.signal.aborted || this.#member.shutdown.stopped !== undefined;
  }

  get #isResponsible(): boolean {
    const { driver } = this.#member.consensus;
    return driver.isLeader || this.#takeover?.term === driver.term || (this.#isDraining && !this.#isOvertaken);
  }

  async #run(): Promise<void> {
    const { signal } = this.#abort;
    // A member that is ready knows its history identity, if there is one.
    await Promise.allSettled([unlessAborted(this.#member.startup.ready, signal)]);
    this.#isReady = true;
    this.#waiters.check();
    while (!this.#isStopped) {
      // The timeline of a cluster that may have been replaced must not grow.
      if (!this.#isLast && this.#member.whyFenced() !== undefined) await pauseUnlessAborted(this.#clock, LEADER_POLL_MS, signal);
      else await this.#attempt("changes", () => (this.#isResponsible ? this.#upload() : this.#standBy()));
      const waitMs = this.#failures.waitMs("changes");
      if (waitMs > 0) await pauseUnlessAborted(this.#clock, waitMs, signal);
    }
    this.#running.delete("changes");
  }

  async #attempt(task: Task, work: () => Promise<void>): Promise<void> {
    try {
      await work();
      this.#failures.succeeded(task);
    } catch (error) {
      if (this.#isStopped) return;
      if (error instanceof InvariantError || damageIn(error) !== undefined) this.#member.shutdown.onError(error);
      else this.#failures.failed(task, error);
    } finally {
      this.#waiters.check();
    }
  }

  #startBeside(task: Task, work: () => Promise<void>): void {
    const done = this.#attempt(task, work).then(() => {
      this.#running.delete(task);
      this.#waiters.check();
    });
    this.#running.set(task, done);
  }

  // -- the uploader --

  get #hasChanges(): boolean {
    const { tail, canAppend } = this.#writer;
    return tail === undefined || !canAppend || (this.#journal.last?.index ?? 0) > tail.index || this.#writer.isMarkDue;
  }

  get #wantsSnapshot(): boolean {
    return this.#writer.isSnapshotDue && !this.#running.has("snapshot") && this.#failures.waitMs("snapshot") === 0;
  }

  /** One round: uploads the pending changes, starts a snapshot if one is due, and waits. */
  async #upload(): Promise<void> {
    const startMs = this.#clock.monotonicMs();
    const startWallMs = this.#clock.wallMs();
    const { config, limits } = this.#context;
    const untilRecheckMs = (): number => this.#locatedMs + limits.recheckMs - this.#clock.monotonicMs();
    if (!this.#uploading) await this.#beginUploading();
    // The record may have changed hands during an outage.
    else if (this.owner !== undefined) await this.owner.confirm(this.#failures.count("changes") > 0);
    if ((untilRecheckMs() <= 0 || this.#writer.hasOutdatedName) && !(await this.#locate())) return;
    const before = this.#writer.uploadedBytes;
    try {
      await this.#writer.append();
      if (!this.#writer.canAppend || this.#wantsSnapshot) await this.#catchUp(await holdCopy(this.#member));
    } finally {
      this.#onArchived(this.#writer.tail);
    }
    this.#failures.succeeded("changes");
    if (!this.#writer.isSnapshotDue) this.#failures.forget("snapshot");
    this.#pruneIfDue(before);
    if (this.#wantsCheck) this.#startBeside("check", () => this.#check());
    const isUrgent = (): boolean => this.#flushes > 0 && this.#hasChanges;
    const earliestMs = startMs - (BURST_UPLOADS - 1) * config.intervalMs;
    this.#nextUploadMs = Math.min(startMs, Math.max(this.#nextUploadMs, earliestMs)) + config.intervalMs;
    // A backlog of several objects is uploaded without pauses.
    const isLate = (this.#pendingSinceMs ?? Number.POSITIVE_INFINITY) < startWallMs && this.#writer.uploadedBytes > before;
    if (!isLate) await this.#waiters.until(isUrgent, this.#nextUploadMs - this.#clock.monotonicMs());
    const hasWork = (): boolean =>
      this.#hasChanges || this.#wantsSnapshot || this.#wantsCheck || !this.#isResponsible || untilRecheckMs() <= 0;
    const isBackingOff = (): boolean => this.#failures.waitMs("snapshot") > 0;
    while (!hasWork() && !this.#isStopped) {
      if (isBackingOff()) await this.#waiters.until(hasWork, this.#failures.waitMs("snapshot"));
      else await this.#waiters.until(() => hasWork() || isBackingOff(), untilRecheckMs());
    }
  }

  /** After a restart only the store has the missing revisions, so a copy keeps them from a compaction. */
  async #beginUploading(): Promise<void> {
    this.#uploading = true;
    this.#locatedMs = Number.NEGATIVE_INFINITY;
    if (this.#journal.covers(this.#archived?.index ?? 0, this.#member.state.appliedIndex)) return this.owner?.confirm(false);
    const { copy, release } = await holdCopy(this.#member);
    try {
      if (this.owner !== undefined) await this.owner.confirm(false);
      const tail = (await this.#locate()) && !this.#writer.canAppend ? this.#writer.tail : undefined;
      if (tail !== undefined && tail.index < copy.position.index && tail.revision >= copy.compactRevision)
        await this.#writer.advanceTo(copy);
    } finally {
      release();
    }
  }

  get #wantsCheck(): boolean {
    return this.#isCheckDue && this.#writer.snapshot !== undefined && !this.#running.has("check");
  }

  async #check(): Promise<void> {
    this.#isCheckDue = false;
    if (await this.#audit.checkChain()) return this.#audit.checkLineage();
    this.#restorable = undefined;
    this.#onArchived(undefined);
  }

  /**
   * Finds the tail. The uploader repeats this now and then, to notice an emptied bucket or another
   * uploader. False if it cannot continue yet.
   */
  async #locate(): Promise<boolean> {
    const { tail, snapshot } = this.#writer;
    const recent = await listRecent(this.#context);
    const takeover = this.#member.consensus.driver.isLeader ? undefined : this.#takeover;
    if (takeover !== undefined && recent.at(-1)?.some((object) => object.index > takeover.index && !this.#writer.wrote(object)) === true) {
      this.#takeover = undefined;
      return false;
    }
    // Without this, a point that a newer leader has written would look like another history.
    const isOwnTail = tail !== undefined && newestOf(recent.at(-1) ?? [])?.path === tail.path;
    if (this.#isDraining && !this.#member.consensus.driver.isLeader) {
      // There is no quorum to confirm, but the member can judge every point that it has applied.
      this.#isOvertaken = recent.flat().some(({ index }) => index > this.#member.state.appliedIndex);
      if (this.#isOvertaken) return false;
    } else if (!isOwnTail && !(await this.#isCurrent())) return false;
    this.#writer.moveTo(await chooseTail(this.#context, recent, tail), snapshot);
    this.#locatedMs = this.#clock.monotonicMs();
    this.#isCheckDue = true;
    if (this.#writer.snapshot === undefined) this.#restorable = undefined;
    return true;
  }

  /** Waits until the member has applied all that is committed now. False without a quorum. */
  async #isCurrent(): Promise<boolean> {
    const { signal } = this.#abort;
    const [outcome] = await Promise.allSettled([this.#member.consensus.barrier.wait(signal)]);
    if (outcome.status === "rejected") await pauseUnlessAborted(this.#clock, this.#member.config.heartbeatMs, signal);
    return outcome.status === "fulfilled";
  }

  /** Moves the tail to the copy. Releases the copy, or passes it on to a snapshot. */
  async #catchUp({ copy, release }: HeldCopy): Promise<void> {
    const { logger } = this.#member.deps;
    const { url } = this.#context.config.address;
    let isPassedOn = false;
    try {
      const start = await this.#writer.advanceTo(copy);
      if (start !== undefined) {
        const fields = { url, timeline: timelineOf(start), revision: start.revision };
        if (start.sequence === 0) logger.info(fields, "started a new timeline in the backup");
        else logger.warn(fields, "the backup has a gap before this revision, and resumes from a new snapshot");
      }
      isPassedOn = this.#wantsSnapshot && !this.#isStopped;
    } finally {
      if (!isPassedOn) release();
    }
    if (!isPassedOn) return;
    this.#startBeside("snapshot", async () => {
      const { revision, path } = await this.#writer.putSnapshot(copy).finally(release);
      logger.info({ url, path, revision }, "uploaded a snapshot to the backup");
      this.#onArchived(this.#writer.tail);
    });
  }

  /**
   * Only after an upload, so that an idle cluster changes nothing in the bucket. The first time needs
   * no period to pass, because a service that scales to zero may never run that long.
   */
  #pruneIfDue(uploadedBefore: number): void {
    const { address, retentionMs } = this.#context.config;
    const { tail, snapshot, uploadedBytes } = this.#writer;
    if (tail === undefined || snapshot === undefined || this.#running.has("retention") || this.#failures.waitMs("retention") > 0) return;
    const isFirst = !this.#hasPruned && retentionMs > 0 && this.#writer.wrote(tail) && !this.#isDraining;
    if (!isFirst && !(this.#expiry.isDue && uploadedBytes > uploadedBefore)) return;
    this.#hasPruned = true;
    this.#startBeside("retention", async () => {
      const objects = await prune(this.#context, tail, this.#expiry);
      if (objects > 0) this.#member.deps.logger.info({ url: address.url, objects }, "deleted expired objects from the backup");
    });
  }

  #onArchived(point: ArchiveObject | undefined): void {
    const isRestorable = !this.#uploading || this.#writer.snapshot !== undefined;
    this.#unrestorableSinceMs = isRestorable ? undefined : (this.#unrestorableSinceMs ?? this.#pendingSinceMs ?? this.#clock.wallMs());
    if (point === undefined) return;
    this.#archived = point;
    if (isRestorable) this.#restorable = point;
    const { appliedIndex, store } = this.#member.state;
    // The journal may lack the oldest of the pending changes.
    if (this.#journal.covers(point.index, appliedIndex) || point.revision >= store.revision) {
      this.#pendingSinceMs = this.#journal.find(({ index }) => index > point.index)?.timeMs;
    } else this.#pendingSinceMs = Math.max(this.#pendingSinceMs ?? 0, point.timeMs);
    this.#journal.dropUpTo(point.index);
    this.#waiters.check();
  }

  // -- the other members --

  /** One round: waits, checks the bucket if there were changes, and takes over if necessary. */
  async #standBy(): Promise<void> {
    const { driver } = this.#member.consensus;
    if (this.#uploading) {
      this.#uploading = false;
      this.#takeover = undefined;
      this.#unrestorableSinceMs = undefined;
      this.#writer.moveTo(undefined);
      this.#failures.forget("changes");
    }
    for (const task of ["snapshot", "retention", "check"] as const) this.#failures.forget(task);
    const { term } = driver;
    await this.#waiters.until(() => this.#isResponsible, STANDBY_MS);
    if (this.#isResponsible || this.#isStopped || this.#pendingSinceMs === undefined) return;
    const before = this.#archived;
    const wasLate = this.#seemsLate && this.#failures.count("changes") === 0;
    const listing = findNewest(this.#context, before);
    // A hanging bucket must not delay this member when it becomes the leader.
    while (!(await settlesWithin(this.#clock, LEADER_POLL_MS, listing))) if (this.#isResponsible) return;
    this.#seemsLate = true;
    const tail = await listing;
    // A point past the committed log belongs to an earlier cluster with the same identity.
    const isAhead = (): boolean => (tail?.index ?? 0) > this.#member.state.appliedIndex;
    const isForeign = isAhead() && (await this.#isCurrent()) && isAhead();
    if (!isForeign) this.#onArchived(tail);
    const lagMs = this.#clock.wallMs() - (this.#pendingSinceMs ?? Number.POSITIVE_INFINITY) - this.#context.config.intervalMs;
    this.#seemsLate = lagMs > 2 * HEALTHY_LAG_MS;
    const rank = this.#member.state.membership.list().findIndex(({ id }) => id === this.#member.memberId);
    const isStill = isForeign || tail?.path === before?.path;
    const isStuck = wasLate && isStill && driver.term === term && lagMs > STANDBY_MS + rank * TAKEOVER_STEP_MS;
    if (!isStuck || !(await this.#isCurrent())) return;
    this.#takeover = { term, index: tail?.index ?? 0 };
    this.#member.deps.logger.info({ url: this.#context.config.address.url }, "taking over the backup, because the leader does not upload");
  }
}
