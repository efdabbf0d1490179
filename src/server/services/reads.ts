/**
 * Decides when the state may be read, and retries a read if a snapshot replaces the store
 * meanwhile.
 */
import { abortError, isRpcError, rpcError } from "../../api/rpc-errors.ts";
import type { AnySignal } from "../../base/async/abort-listeners.ts";
import type { Clock } from "../../base/clock.ts";
import { EtcdError } from "../../base/errors.ts";
import type { LogIndex } from "../../base/ids.ts";
import type { RaftDriver } from "../consensus/raft-driver.ts";
import type { ReadBarrier } from "../consensus/read-barrier.ts";
import type { ApplyLoop } from "../state/apply-loop.ts";
import type { State } from "../state/state.ts";

/** Callers whose token was given by a login that is not applied here yet. */
const PENDING_TOKENS_MAX = 1000;
/** Ordinary replication delivers a login within this time, without the cost of a ReadIndex. */
const LOGIN_LAG_MS = 100;
const CAUGHT_UP_MS = 1000;

export interface ReadsOptions {
  readonly clock: Clock;
  readonly driver: Pick<RaftDriver, "readsLocally" | "commit">;
  readonly barrier: ReadBarrier;
  readonly applyLoop: Pick<ApplyLoop, "waitFor">;
  readonly requestTimeoutMs: number;
  state(): State;
  /** Why the member ended, once it has. */
  stopped(): EtcdError | undefined;
}

export class Reads {
  readonly #options: ReadsOptions;
  #pendingTokens = 0;

  constructor(options: ReadsOptions) {
    this.#options = options;
  }

  /** Resolves when a local read is linearizable. Undefined if it already is. */
  linearizable(signal: AnySignal | undefined): Promise<void> | undefined {
    return this.leadsAlone ? undefined : this.#options.barrier.wait(signal);
  }

  /** See `Raft.readsLocally`. */
  get leadsAlone(): boolean {
    return this.#options.driver.readsLocally;
  }

  /**
   * Resolves when the applied index has reached the current commit index; rejects after a second.
   */
  async caughtUp(signal: AbortSignal | undefined): Promise<void> {
    const target = this.#options.driver.commit;
    if (this.#options.state().appliedIndex >= target) return;
    await this.#options.applyLoop.waitFor(target, CAUGHT_UP_MS, signal);
  }

  /** See `ServiceCore.reading`. */
  async reading<Result>(signal: AnySignal | undefined, read: (state: State) => Promise<Result>): Promise<Result> {
    const { clock, applyLoop, requestTimeoutMs } = this.#options;
    const end = clock.monotonicMs() + requestTimeoutMs;
    for (;;) {
      const state = this.#options.state();
      try {
        return await read(state);
      } catch (error) {
        if (!EtcdError.is(error) || error.reason !== "backend-closed") throw error;
        const stopped = this.#options.stopped();
        if (stopped !== undefined) throw stopped;
      }
      // The snapshot's index is greater than the old state's applied index.
      await applyLoop.waitFor(state.appliedIndex + 1, Math.max(0, end - clock.monotonicMs()), signal);
      const { auth } = this.#options.state();
      if (auth.enabled && auth.revision !== state.auth.revision) throw rpcError("auth-old-revision");
    }
  }

  /**
   * Waits until a token's login is applied here, or certainly does not exist.
   *
   * Invariant: a token is issued after its login is applied, so a linearizable read sees the login.
   * A token from before a restore names an index that the new log may never reach. Its client logs
   * in again only if the rejection arrives before its own timeout.
   */
  async waitForToken(index: LogIndex, signal: AnySignal | undefined): Promise<void> {
    if (signal?.aborted === true) throw abortError(signal);
    if (this.#pendingTokens >= PENDING_TOKENS_MAX) throw rpcError("too-many-requests");
    this.#pendingTokens += 1;
    const { clock, applyLoop, requestTimeoutMs } = this.#options;
    const end = clock.monotonicMs() + requestTimeoutMs;
    try {
      await applyLoop.waitFor(index, LOGIN_LAG_MS, signal).catch((error: unknown) => {
        if (!isRpcError(error, "timeout-waiting-applied")) throw error;
        return this.linearizable(signal)?.catch((failure: unknown) => {
          if (signal?.aborted === true || this.#options.stopped() !== undefined) throw failure;
          // A failed read proves nothing, so the login may still arrive.
          return applyLoop.waitFor(index, Math.max(0, end - clock.monotonicMs()), signal);
        });
      });
    } catch (error) {
      throw isRpcError(error, "timeout-waiting-applied") ? rpcError("invalid-auth-token") : error;
    } finally {
      this.#pendingTokens -= 1;
    }
  }
}
