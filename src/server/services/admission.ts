/**
 * Decides whether a client's write is proposed. The caller must be permitted to write its keys
 * (`write-permissions.ts`). Then these checks run in order:
 *
 * 1. A change of a limit needs the root role and a valid value (`limit-changes.ts`).
 * 2. Each limited prefix must have space for it (`limit-checks.ts`).
 * 3. New jobs must leave space for their workers (`add-ons/jobs/admission.ts`).
 * 4. It must fit into the quota and the memory (`space/space-guard.ts`).
 *
 * If one of the first three waits, they all run again. Once they pass, the write counts as pending.
 *
 * Invariant: admission decides only whether a request is proposed, and never the outcome of a log
 * entry. So members with other sizes, or without these checks, apply the same log alike.
 */
import { abortError, rpcError } from "../../api/rpc-errors.ts";
import { pause } from "../../base/async/waiting.ts";
import type { CallContext } from "../calls/services.contract.ts";
import type { Reservation } from "../consensus/raft-request.ts";
import type { JobCheck, Verdict } from "../member/add-ons.contract.ts";
import type { Demand } from "../space/limit-demand.ts";
import { costOf, type WriteRequest } from "../space/write-cost.ts";
import type { ServiceCore } from "./core.ts";
import { type ChangesCore, checkLimitChange, type LimitChange, storeCeilings } from "./limit-changes.ts";
import { checkLimits, type LimitedWrite, type LimitsCore } from "./limit-checks.ts";
import { checkWriter } from "./write-permissions.ts";

export type AdmissionCore = LimitsCore & ChangesCore & Pick<ServiceCore, "jobAdmission">;

/** Must pass `reservation` on with each proposal. */
export type Execute<Request, Response> = (
  request: Request,
  context: CallContext,
  reservation: Reservation | undefined,
) => Promise<Response>;

const POLL_MS_MAX = 50;
const WAITING_MAX = 10_000;

interface Write<Request extends WriteRequest = WriteRequest> extends LimitedWrite, LimitChange {
  readonly request: Request;
  readonly checkJobs: JobCheck | undefined;
}

/** Counts a write as pending until its call has ended, and none of its proposals can be applied. */
class PendingWrite implements Reservation {
  readonly #total: { bytes: number };
  readonly #costBytes: number;
  readonly #demands: readonly Demand[];
  #holders = 1;

  constructor(total: { bytes: number }, { costBytes, demands }: Write) {
    this.#total = total;
    this.#costBytes = costBytes;
    this.#demands = demands;
    this.#count(1);
  }

  retain(): void {
    this.#holders += 1;
  }

  readonly release = (): void => {
    this.#holders -= 1;
    if (this.#holders === 0) this.#count(-1);
  };

  #count(sign: number): void {
    this.#total.bytes += sign * this.#costBytes;
    for (const { limit, bytes, puts, keys } of this.#demands) {
      limit.pending.bytes += sign * bytes;
      limit.pending.puts += sign * puts;
      // -1 * 0 is a double, and would make V8 box the field.
      if (keys > 0) limit.pending.keys += sign * keys;
    }
  }
}

export class Admission {
  readonly #core: AdmissionCore;
  /** Of the writes that the second or third check has judged. */
  readonly #pending = { bytes: 0 };
  #waiting = 0;

  constructor(core: AdmissionCore) {
    this.#core = core;
  }

  /** Not async, to avoid allocations on the hot path. @throws what a check throws */
  run<Request extends WriteRequest, Response>(
    request: Request,
    context: CallContext,
    execute: Execute<Request, Response>,
  ): Promise<Response> {
    const costBytes = costOf(request);
    const checkJobs =
      costBytes > 0 && "success" in request ? this.#core.jobAdmission?.checkFor(request, costBytes, this.#pending.bytes) : undefined;
    const write: Write<Request> = {
      request,
      context,
      costBytes,
      checkJobs,
      demands: [],
      waitedMs: 0,
      limitedPrefixes: undefined,
      isCurrent: false,
    };
    const verdict = checkWriter(this.#core, request, context) ?? this.#judge(write);
    return verdict === undefined ? this.#proceed(write, execute) : this.#runLater(write, verdict, execute);
  }

  #judge(write: Write): Verdict {
    const { bytes } = this.#pending;
    return checkLimitChange(this.#core, write) ?? checkLimits(this.#core, write, bytes) ?? write.checkJobs?.(bytes, write.waitedMs);
  }

  async #runLater<Request extends WriteRequest, Response>(
    write: Write<Request>,
    first: Verdict,
    execute: Execute<Request, Response>,
  ): Promise<Response> {
    const { clock, requestTimeoutMs } = this.#core;
    const startedMs = clock.monotonicMs();
    this.#waiting += 1;
    try {
      for (let verdict = first; verdict !== undefined; verdict = this.#judge(write)) {
        if ((await verdict) === "wait") {
          if (this.#waiting > WAITING_MAX) throw rpcError("too-many-requests");
          if (write.waitedMs >= requestTimeoutMs) throw rpcError("timeout");
          await pause(clock, Math.min(1 + write.waitedMs, POLL_MS_MAX), write.context.signal, abortError);
        }
        write.waitedMs = clock.monotonicMs() - startedMs;
      }
    } finally {
      this.#waiting -= 1;
    }
    const response = await this.#proceed(write, execute);
    if (write.limitedPrefixes !== undefined) await storeCeilings(this.#core, write);
    return response;
  }

  /** Nothing may be awaited between the last verdict and this call. */
  #proceed<Request extends WriteRequest, Response>(write: Write<Request>, execute: Execute<Request, Response>): Promise<Response> {
    const { request, context, costBytes } = write;
    const space = costBytes > 0 ? this.#core.space.checkWrite(costBytes, context) : undefined;
    const pending = write.demands.length > 0 || write.checkJobs !== undefined ? new PendingWrite(this.#pending, write) : undefined;
    try {
      const response = space === undefined ? execute(request, context, pending) : later(space, execute, request, context, pending);
      if (pending !== undefined) response.then(pending.release, pending.release);
      return response;
    } catch (error) {
      pending?.release();
      throw error;
    }
  }
}

/** A function of its own, because a closure would make V8 allocate a context for every write. */
export async function later<Request, Response>(
  wait: Promise<void>,
  execute: Execute<Request, Response>,
  request: Request,
  context: CallContext,
  reservation: Reservation | undefined,
): Promise<Response> {
  await wait;
  return execute(request, context, reservation);
}
