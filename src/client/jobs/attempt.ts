/** One call of a handler, from the claim of a job to the write that ends the claim. */
import type { Timer } from "../../base/clock.ts";
import type { EtcdClient } from "../client.ts";
import { JobLostError } from "../concurrency/errors.ts";
import { untilAnswered } from "../concurrency/outages.ts";
import { InvalidUseError } from "../errors.ts";
import { type Compare, compare, type Op, op } from "../kv/txn.ts";
import { runUntilCommitted, type Transaction } from "../stm/stm.ts";
import { ATTEMPT } from "../stm/stm-attempt.ts";
import { Calls } from "../stm/stm-calls.ts";
import type { ActiveJob } from "./layout.ts";
import { ABORTED, type ClaimEnd, type JobPolicy } from "./policy.ts";
import { isPostponement } from "./retry-errors.ts";

/** What the handlers of work queues and schedules receive. */
export interface AttemptContext<V = string, K = string> {
  /** 1 for the first delivery. If it is greater, an earlier attempt may have had effects. */
  readonly attempt: number;
  /**
   * The fencing token, which increases with each attempt. Pass it to external systems so that they
   * can reject older attempts.
   */
  readonly token: number;
  /**
   * Aborted when the worker has lost its lease or was closed, the attempt has timed out, or
   * `queue.abort` was called. Stop working when it fires, and throw.
   */
  readonly signal: AbortSignal;
  /**
   * Applies `ops` and acknowledges the job in one transaction, which commits at most once for all
   * attempts of the job. It waits out an outage.
   * @throws JobLostError if the job was taken from this attempt
   */
  readonly finish: (...ops: readonly Op<V, K>[]) => Promise<void>;
  /**
   * Like {@link finish}, if all `conditions` hold. Otherwise it changes nothing and returns false,
   * and the handler can read again and call it again.
   */
  readonly finishIf: (conditions: readonly Compare<V, K>[], ...ops: readonly Op<V, K>[]) => Promise<boolean>;
  /**
   * Runs an `stm` function on the worker's client, and commits its writes as {@link finish} does.
   * Returns the function's result.
   */
  readonly finishWith: <T>(fn: (transaction: Transaction<V, K>) => Promise<T> | T) => Promise<T>;
}

/** What an attempt needs of a policy. A call of `onGiveUp` has its own. */
export type AttemptPolicy = Pick<JobPolicy, "layout" | "report" | "succeeded" | "finished" | "failed" | "aborted" | "interrupted">;

/** The worker that an attempt runs in. */
export interface AttemptHost<V, K> {
  readonly client: EtcdClient<V, K>;
  readonly policy: AttemptPolicy;
  readonly workerKey: string;
  /** Aborted when the worker stops sending requests. */
  readonly stopped: AbortSignal;
}

export interface HandlerOptions<V, K> {
  readonly handler: (attempt: Attempt<V, K>) => unknown;
  /** The time limit of one attempt; 0 for none. */
  readonly timeoutMs: number;
  /** A handler that must stop keeps its claim, so that none starts beside it, as in a line. */
  readonly isExclusive: boolean;
}

type Outcome = { readonly kind: "succeeded" | "interrupted" | "aborted" } | { readonly kind: "failed"; readonly error: unknown };

/** A handler that ignores its signal for this long is taken to hang, and blocks no more jobs. */
const LINGER = { timeouts: 10, minMs: 60_000 } as const;
const SUCCEEDED: Outcome = { kind: "succeeded" };
const INTERRUPTED: Outcome = { kind: "interrupted" };
const claimsOfRuns = new WeakMap<object, ActiveJob>();

/**
 * The claim that ends with the commit of this run of an `stm` function, if it is in `finishWith`.
 */
export function claimFinishedBy(run: object): ActiveJob | undefined {
  return claimsOfRuns.get(run);
}

export class Attempt<V, K> {
  readonly job: ActiveJob;
  readonly payload: Uint8Array;
  readonly #host: AttemptHost<V, K>;
  readonly #options: HandlerOptions<V, K>;
  #timer: Timer | undefined;
  /** Once set, it is the outcome, however the handler ends. */
  #verdict: Outcome | undefined;
  /** Created lazily, because most handlers never read their signal. */
  #controller: AbortController | undefined;
  #abortReason: unknown;
  #resolve: ((outcome: Outcome) => void) | undefined;
  /** Settles when the last call of `finishIf` has. It never rejects. */
  #finishing: Promise<unknown> | undefined;
  /** The calls of `finishWith`. */
  #transactions: Calls | undefined;
  #finished = false;
  /** Set if the last call of `finishIf` did not commit. */
  #unfinished: Outcome | undefined;

  constructor(host: AttemptHost<V, K>, options: HandlerOptions<V, K>, job: ActiveJob, payload: Uint8Array) {
    this.#host = host;
    this.#options = options;
    this.job = job;
    this.payload = payload;
  }

  /** Returns the handler's argument: `fields` and the {@link AttemptContext}. */
  context<Fields extends object>(fields: Fields): Fields & AttemptContext<V, K> {
    return Object.assign(new Context(this), fields);
  }

  get signal(): AbortSignal {
    this.#controller ??= new AbortController();
    if (this.#abortReason !== undefined) this.#controller.abort(this.#abortReason);
    return this.#controller.signal;
  }

  /** The handler must stop, and the attempt still waits for it. */
  get isLingering(): boolean {
    return this.#verdict !== undefined && this.#resolve !== undefined;
  }

  /** Signals the handler to stop. If it succeeds anyway, the job is still acknowledged. */
  abort(reason: unknown): void {
    this.#abortReason ??= reason;
    this.#controller?.abort(reason);
  }

  /** The worker is closing, so the job is delivered again. */
  interrupt(reason: unknown): void {
    this.#stop(this.#verdict ?? INTERRUPTED, reason);
  }

  /** Ends the attempt without waiting for any handler, because the worker can no longer write. */
  abandon(reason: unknown): void {
    this.#end(INTERRUPTED);
    this.abort(reason);
  }

  /** A program or an operator has requested that the job be aborted. */
  giveUp(): void {
    this.#stop({ kind: "aborted" }, Object.assign(new Error(ABORTED.message), { name: ABORTED.name }));
  }

  /** Calls the handler. Returns undefined if its `finish` has ended the claim. Never rejects. */
  async run(): Promise<ClaimEnd | undefined> {
    const { policy, client } = this.#host;
    const { handler, timeoutMs } = this.#options;
    if (timeoutMs > 0) this.#timer = client.clock.timer(timeoutMs, () => this.#timeOut());
    let outcome = await new Promise<Outcome>((resolve) => {
      this.#resolve = resolve;
      const running = this.#call(handler);
      client.clock.track?.(running);
    });
    this.#timer?.cancel();
    if (this.#finishing !== undefined) await this.#finishing;
    // Acknowledging the job now would drop the writes that the handler tried to commit.
    if (outcome.kind === "succeeded") outcome = this.#unfinished ?? outcome;
    if (outcome.kind === "failed" && outcome !== this.#verdict && !isPostponement(outcome.error)) policy.report(outcome.error, this.job);
    if (this.#finished) return undefined;
    if (outcome.kind === "failed") return policy.failed(this.job, outcome.error, client.clock);
    if (outcome.kind === "aborted") return policy.aborted(this.job, client.clock.wallMs());
    if (outcome.kind === "interrupted") return policy.interrupted(this.job, client.clock.wallMs(), "alive");
    // A handler that has seen its signal abort may have returned early.
    return { ops: policy.succeeded(this.job), result: this.#controller?.signal.aborted === true ? "returned" : "done" };
  }

  finishIf(conditions: readonly Compare<V, K>[], ops: readonly Op<V, K>[]): Promise<boolean> {
    if (this.#resolve === undefined || this.#verdict !== undefined)
      return Promise.reject(new JobLostError({ key: this.job.key }, { cause: this.#abortReason }));
    const commit = (): Promise<boolean> => this.#commit(conditions, ops);
    const result = this.#finishing === undefined ? commit() : this.#finishing.then(commit);
    this.#finishing = result.then(
      (committed) => {
        const error = "the handler returned after finishIf returned false; call finishIf again, or finish()";
        this.#unfinished = committed ? undefined : { kind: "failed", error: new InvalidUseError(error) };
      },
      (error: unknown) => {
        this.#unfinished = this.#outcomeOf(error);
      },
    );
    return result;
  }

  finishWith<T>(fn: (transaction: Transaction<V, K>) => Promise<T> | T): Promise<T> {
    const run = (tx: Transaction<V, K>): Promise<T> | T => {
      claimsOfRuns.set(Reflect.get(tx, ATTEMPT), this.job);
      return fn(tx);
    };
    const transaction = runUntilCommitted(this.#host.client, run, {}, (conditions, ops) => this.finishIf(conditions, ops));
    this.#transactions ??= new Calls();
    return this.#transactions.track(transaction.then(({ value }) => value));
  }

  async #commit(conditions: readonly Compare<V, K>[], ops: readonly Op<V, K>[]): Promise<boolean> {
    if (this.#finished) throw new InvalidUseError("the job is already finished; pass all writes to one call of finish");
    const { client, policy, workerKey, stopped } = this.#host;
    const { key, revision } = this.job;
    const txn = client
      .txn()
      .if(compare.modRevision(key, "=", revision))
      .do(op.txn({ if: conditions, do: [...policy.layout.release(this.job), ...policy.finished(this.job, ops, client.coding.prefix)] }))
      .else(op.txn({ if: [compare.exists(workerKey)] }));
    const { succeeded, results } = await untilAnswered(client.clock, stopped, (options) => txn.commit(options));
    // If the claim is gone and the worker's key is not, no other process can have moved the job. An
    // earlier request of this attempt has then committed, and its response was lost.
    this.#finished = results[0].succeeded;
    if (succeeded || this.#finished) return this.#finished;
    const error = new JobLostError({ key });
    this.abort(error);
    throw error;
  }

  async #call(handler: (attempt: Attempt<V, K>) => unknown): Promise<void> {
    try {
      await handler(this);
      // The job must not end without a transaction that the handler has not awaited.
      if (this.#transactions !== undefined) await this.#transactions.settle();
      this.#end(SUCCEEDED);
    } catch (error) {
      this.#end(this.#outcomeOf(error));
    }
  }

  /** An error after the signal was aborted is only how the handler stopped. */
  #outcomeOf(error: unknown): Outcome {
    return this.#abortReason === undefined ? { kind: "failed", error } : INTERRUPTED;
  }

  #timeOut(): void {
    const error = Object.assign(new Error(`the handler did not finish within ${this.#options.timeoutMs} ms`), { name: "TimeoutError" });
    this.#stop({ kind: "failed", error }, error);
    this.#host.policy.report(error, this.job);
  }

  /** Decides the outcome. If handlers must not overlap, the claim lasts until this one ends. */
  #stop(verdict: Outcome, reason: unknown): void {
    const { timeoutMs, isExclusive } = this.#options;
    const isFirst = this.#verdict === undefined;
    this.#verdict = verdict;
    if (!isExclusive && this.job.line === undefined) this.#end(verdict);
    else if (isFirst && this.isLingering) {
      this.#timer?.cancel();
      this.#timer = this.#host.client.clock.timer(Math.max(LINGER.timeouts * timeoutMs, LINGER.minMs), () => this.#end(verdict));
    }
    this.abort(reason);
  }

  #end(outcome: Outcome): void {
    this.#resolve?.(this.#verdict ?? outcome);
    this.#resolve = undefined;
  }
}

/** All fields are own properties, so that a copy such as `{ ...job }` has them. */
class Context<V, K> implements AttemptContext<V, K> {
  readonly attempt: number;
  readonly token: number;
  declare readonly signal: AbortSignal;
  readonly finishIf: AttemptContext<V, K>["finishIf"];
  readonly finish: AttemptContext<V, K>["finish"];
  readonly finishWith: AttemptContext<V, K>["finishWith"];

  constructor(source: Attempt<V, K>) {
    this.attempt = source.job.record.attempt;
    this.token = source.job.revision;
    this.finishIf = (conditions, ...ops) => source.finishIf(conditions, ops);
    this.finishWith = (fn) => source.finishWith(fn);
    this.finish = async (...ops) => {
      await source.finishIf([], ops);
    };
    Object.defineProperty(this, "signal", { get: () => source.signal, enumerable: true, configurable: true });
  }
}
