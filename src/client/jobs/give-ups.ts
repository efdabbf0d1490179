/**
 * Calls `onGiveUp` at least once for each job that is given up, and commits its `finish` at most
 * once.
 *
 * The transaction that gives a job up also stores a notice under the name of the worker that sends
 * it. The notice is a claim, like an `active` key, and each call is an attempt on that claim.
 *
 * Invariants:
 * 1. A notice is deleted only with the writes of `finish`, after a call has returned, or with a
 *    warning at its limit.
 * 2. Another worker moves a notice only after its worker's key is gone. A worker keeps its key only
 *    while it serves all its notices, or until its running calls have ended.
 * 3. From their second takeover on, a worker takes notices over one at a time. So a call that ends
 *    its process does not use up the redeliveries of the others.
 *
 * The notice is independent of the dead letter, because a schedule has none, and because a release
 * that knows no notices can retry or discard the job.
 */
import { addAbortListener, removeAbortListener } from "../../base/async/abort-listeners.ts";
import { backoffMs } from "../../base/async/backoff.ts";
import { pauseUnlessAborted, settlesWithin } from "../../base/async/waiting.ts";
import { EMPTY_BYTES } from "../../base/bytes/bytes.ts";
import { untilAnswered } from "../concurrency/outages.ts";
import { decodeRecord, encodeRecord, type RecordClient } from "../concurrency/records.ts";
import type { KeyValue } from "../values/coding.ts";
import { warn } from "../warning.ts";
import { Attempt, type AttemptHost, type AttemptPolicy } from "./attempt.ts";
import { summaryOf } from "./error-text.ts";
import { NEW } from "./job-record.ts";
import type { ActiveJob } from "./layout.ts";
import { BATCH_MAX, type Moves, type Notice } from "./moves.ts";
import type { ClaimEnd, GivenUpJob, GiveUpContext, JobPolicy } from "./policy.ts";
import { endOf } from "./states.ts";

/** A worker with this many notices claims no jobs, so a broken `onGiveUp` cannot fill the store. */
const HELD_MAX = 10_000;
/**
 * How long a suspect's call runs before the next one starts. It grows until a crash comes first.
 */
const PROBATION = { firstMs: 1000, factor: 4, maxMs: 600_000 } as const;
const NOT_DONE: ClaimEnd = { ops: [] };

interface NoticeRecord extends GivenUpJob {
  /** How many workers have taken the notice over. */
  readonly redeliveries?: number;
}

export interface GiveUpsOptions<V, K> extends AttemptHost<V, K> {
  readonly policy: JobPolicy;
  readonly records: RecordClient;
  readonly moves: Moves;
  /** Ends the retries. It is aborted when a write fails, so that another session takes over. */
  readonly retired: AbortController;
  /** The worker no longer holds a notice. */
  readonly onReleased: () => void;
}

/** The notices of one worker session. */
export class GiveUps<V, K> {
  readonly #options: GiveUpsOptions<V, K>;
  readonly #held = new Set<string>();
  readonly #calls = new Set<Attempt<V, K>>();
  /** The keys of the dead workers' notices that wait for `#lastSuspect`. */
  readonly #suspects = new Set<string>();
  #lastSuspect: Promise<void> = Promise.resolve();
  #lostBy: unknown;

  constructor(options: GiveUpsOptions<V, K>) {
    this.#options = options;
  }

  get isEmpty(): boolean {
    return this.#held.size === 0;
  }

  get isFull(): boolean {
    return this.#held.size >= HELD_MAX;
  }

  /** Serves a notice that this worker has stored. Resolves when its first call has ended. */
  deliver(notice: Notice): Promise<void> {
    if (this.#held.has(notice.key)) return Promise.resolve();
    const { retired, onReleased } = this.#options;
    this.#held.add(notice.key);
    return new Promise((onCalled) => {
      void this.#serve(notice, onCalled)
        .catch((error: unknown) => retired.abort(error))
        .then(() => {
          this.#held.delete(notice.key);
          onCalled();
          onReleased();
        });
    });
  }

  /**
   * Takes over the notices of all workers but the `live` ones. Call it after returning the jobs of
   * a dead worker. Until then, a late request of any dead worker can give one of those jobs up.
   */
  async takeOver(live: readonly string[], signal: AbortSignal): Promise<void> {
    const { records, policy } = this.#options;
    const { layout } = policy;
    const range = { end: endOf(layout.givenUp), limit: BATCH_MAX };
    for (let from = layout.givenUp, more = true; more;) {
      const page = await untilAnswered(records.clock, signal, (options) => records.range(from, { ...options, ...range }));
      await Promise.all(page.kvs.filter(({ key }) => !live.includes(layout.workerKeyOf(key))).map((orphan) => this.#adopt(orphan)));
      [from, more] = [`${page.kvs.at(-1)?.key}\0`, page.more];
    }
  }

  async #adopt(orphan: KeyValue<Uint8Array>): Promise<void> {
    const { client, moves, retired } = this.#options;
    const record = decodeRecord<NoticeRecord>(orphan.value);
    const { redeliveries = 0 } = record;
    const take = async (waitMs: number): Promise<void> => {
      const notice = await moves.takeNotice(orphan, encodeRecord({ ...record, redeliveries: redeliveries + 1 }));
      const called = notice && this.deliver(notice);
      if (called !== undefined && waitMs > 0) await settlesWithin(client.clock, waitMs, called);
    };
    if (redeliveries === 0) return take(0);
    if (this.#suspects.has(orphan.key)) return;
    this.#suspects.add(orphan.key);
    const waitMs = Math.min(PROBATION.maxMs, PROBATION.firstMs * PROBATION.factor ** (redeliveries - 1));
    this.#lastSuspect = this.#lastSuspect
      .then(() => (retired.signal.aborted ? undefined : take(waitMs)))
      .catch((error: unknown) => retired.abort(error))
      .finally(() => this.#suspects.delete(orphan.key));
  }

  /** The worker's lease has ended. */
  lose(reason: unknown): void {
    this.#lostBy ??= reason;
    for (const call of this.#calls) call.abort(reason);
  }

  async #serve({ key, value, modRevision }: Notice, onCalled: () => void): Promise<void> {
    const { client, policy, moves, retired } = this.#options;
    const limits = policy.giveUpLimits;
    const { redeliveries = 0, ...stored } = decodeRecord<NoticeRecord>(value);
    const job: GivenUpJob = { id: "", reason: "attempts", attempts: 0, error: "", ...stored };
    const record = { ...NEW, dueAt: 0, from: 0 };
    const claim: ActiveJob = { id: policy.layout.idOf(key), line: undefined, key, revision: modRevision, record };
    const warnThat = (text: string): void => warn("HOLDFAST_JOB_GIVEN_UP", `${policy.title}: gave up ${job.id}, and onGiveUp ${text}`);
    const drop = async (why: string): Promise<void> => {
      if (await moves.deleteNotice(claim)) warnThat(`${why}; it is not called again`);
    };
    if (redeliveries > limits.redeliveries) return drop(`was interrupted ${redeliveries} times`);
    for (let failures = 0; ;) {
      let lastError = "";
      const isDone = await policy.track(
        this.#call(claim, job, (error) => {
          lastError = summaryOf(error);
          if (failures === 0) warnThat(`threw ${lastError}`);
        }),
      );
      onCalled();
      if (isDone || retired.signal.aborted) return;
      failures += 1;
      if (failures >= limits.attempts) return drop(`failed ${failures} times, last with ${lastError}`);
      await pauseUnlessAborted(client.clock, backoffMs(failures - 1, limits.backoffMs, limits.backoffMaxMs), retired.signal);
      if (retired.signal.aborted) return;
    }
  }

  /** Returns false if the notice needs another call. */
  async #call(claim: ActiveJob, job: GivenUpJob, report: (error: unknown) => void): Promise<boolean> {
    const { client, workerKey, stopped, moves, policy: jobs } = this.#options;
    const policy: AttemptPolicy = {
      layout: jobs.layout,
      report,
      succeeded: () => [],
      finished: (_, ops) => ops,
      failed: () => NOT_DONE,
      aborted: () => NOT_DONE,
      interrupted: () => NOT_DONE,
    };
    const handler = (attempt: Attempt<V, K>): unknown => jobs.onGiveUp?.(argumentOf(job, attempt));
    const call = new Attempt({ client, workerKey, stopped, policy }, { handler, timeoutMs: 0, isExclusive: false }, claim, EMPTY_BYTES);
    if (this.#lostBy !== undefined) call.abort(this.#lostBy);
    this.#calls.add(call);
    const running = call.run();
    const abandon = (): void => call.abandon(stopped.reason);
    if (stopped.aborted) abandon();
    else addAbortListener(stopped, abandon);
    const ending = await running;
    removeAbortListener(stopped, abandon);
    this.#calls.delete(call);
    if (ending?.result === "done") await moves.deleteNotice(claim);
    return ending === undefined || ending.result === "done";
  }
}

/** Programs log, store and compare the job, so the other fields are not enumerable. */
function argumentOf<V, K>(job: GivenUpJob, attempt: Attempt<V, K>): GiveUpContext<V, K> {
  const { finish, finishIf, finishWith } = attempt.context({});
  const fields = {
    signal: { get: () => attempt.signal },
    finish: { value: finish },
    finishIf: { value: finishIf },
    finishWith: { value: finishWith },
  };
  return Object.defineProperties({ ...job }, fields) as GiveUpContext<V, K>;
}
