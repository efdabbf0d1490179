/**
 * Rejects new jobs of work queues before the store is full. A worker needs space to claim a job, so
 * a backlog that raised the NOSPACE alarm could never drain. As in the member's space guard, this
 * decides only whether a request is proposed.
 *
 * Near a limit, a queue must leave as much free as its backlog takes. So a store that is full of
 * other data still runs the jobs of a queue that keeps up.
 *
 * The stack trace of a failure can be many times larger than its job, so the same rule applies to
 * it. The worker then records the failure without it.
 */
import type * as api from "../../api/index.ts";
import { rpcError } from "../../api/rpc-errors.ts";
import { type KeyString, keyStringOf } from "../../base/bytes/bytes.ts";
import { endOfPrefix } from "../../base/bytes/range-end.ts";
import { isReady, JOB_FOLDERS, QUEUE_KEYS } from "../../layouts/job-folders.ts";
import { type JobKey, jobKeyOf } from "../../layouts/undo-rule.ts";
import type { MvccStore } from "../../mvcc/index.ts";
import type { JobCheck, TxnAdmission } from "../../server/member/add-ons.contract.ts";
import type { Usage } from "../../server/space/pressure.ts";
import type { SpaceView } from "../../server/space/space-guard.ts";
import { type Branch, branchesOf } from "../../server/space/write-cost.ts";

/** Below this share of the quota and memory, every job is accepted. Autopilot compacts earlier. */
const JOBS_SHARE = 0.85;
/** No job may take this last part, because there may be any number of short queues. */
const WORKERS_SHARE = 0.01;
const WORKERS_BYTES_MAX = 4 * 2 ** 20;
/** The quota and the memory that a job needs besides its payload, until it has finished. */
const JOB_BYTES = 512;
/** How often a job in a line stores that name again, until it has finished. */
const LINE_COPIES = 8;
/** How often a job stores its record again. `JOB_BYTES` covers a record without metadata. */
const RECORD_COPIES = 2;
/** The mean size of a queue's payloads is taken from this many. */
const SAMPLED_JOBS = 256;
/** Smaller requests cannot overshoot much, so they are inspected only under pressure. */
const LARGE_SHARE = 1 / 1000;
const STACK_FIELD = '{"stack":';
const WAIT_MS_MAX = 5000;

type Limit = Omit<Usage, "level">;

interface Backlog {
  readonly jobs: number;
  readonly payloadBytes: number;
}

export class JobAdmission implements TxnAdmission {
  readonly #space: SpaceView;

  constructor(space: SpaceView) {
    this.#space = space;
  }

  /** A transaction that finishes a job may always add others. */
  checkFor(request: api.TxnRequest, costBytes: number, pendingBytes: number): JobCheck | undefined {
    if (costBytes < this.#space.quotaBytes * LARGE_SHARE && this.#fits(costBytes, pendingBytes)) return undefined;
    const branches = branchesOf(request);
    const puts = branches.flatMap((branch) => branch.puts);
    // A worker's other moves wait for this request, so it does not wait for a compaction.
    const [queues, waitMsMax] = branches.some(endsClaim) ? [queuesWithStacks(puts), 0] : [queuesAddedTo(puts), WAIT_MS_MAX];
    return queues.size === 0 ? undefined : this.#check(queues, costBytes, waitMsMax);
  }

  /** The check throws no-space, without raising the alarm. */
  #check(queues: ReadonlySet<string>, costBytes: number, waitMsMax: number): JobCheck {
    let measured: Backlog | undefined;
    return (pendingBytes, waitedMs) => {
      const backlog = measured;
      measured = undefined;
      if (this.#fits(costBytes, pendingBytes, backlog)) return undefined;
      if (backlog === undefined)
        return backlogOf(this.#space.store(), queues).then((found) => {
          measured = found;
          return undefined;
        });
      if (waitedMs >= waitMsMax) throw rpcError("no-space");
      if (this.#fits(costBytes, 0, backlog)) return "wait";
      return this.#space.mayBeFreed(costBytes).then((mayBeFreed) => (mayBeFreed ? "wait" : Promise.reject(rpcError("no-space"))));
    };
  }

  /** Without `backlog`: whether the jobs fit after a backlog of any size. */
  #fits(costBytes: number, pendingBytes: number, backlog?: Backlog): boolean {
    const { quotaBytes, usedBytes, memory } = this.#space;
    const jobBytes = backlog === undefined ? Number.POSITIVE_INFINITY : backlog.jobs * JOB_BYTES;
    const quota = { usedBytes: usedBytes() + pendingBytes + costBytes, limitBytes: quotaBytes };
    return leavesEnough(quota, jobBytes + (backlog?.payloadBytes ?? 0) + pendingBytes) && leavesEnough(memory(), jobBytes);
  }
}

function leavesEnough(limit: Limit | undefined, backlogBytes: number): boolean {
  if (limit === undefined || limit.usedBytes < limit.limitBytes * JOBS_SHARE) return true;
  return limit.limitBytes - limit.usedBytes > backlogBytes + Math.min(limit.limitBytes * WORKERS_SHARE, WORKERS_BYTES_MAX);
}

/** Dead letters do not count, because no worker needs space for them. */
async function backlogOf(store: MvccStore, queues: ReadonlySet<string>): Promise<Backlog> {
  const browser = store.browse(0, () => undefined);
  let [jobs, payloadBytes] = [0, 0];
  try {
    for (const queue of queues) {
      const range = (folder: string): [KeyString, KeyString] => [(queue + folder) as KeyString, endOfPrefix((queue + folder) as KeyString)];
      const countIn = (name: string): number => browser.countNow(...range(`${name}/`));
      const count = JOB_FOLDERS.reduce((sum, { name, state }) => sum + (state === "dead" ? 0 : countIn(name)), 0);
      const payloads = await browser.keys(...range(QUEUE_KEYS.jobs), SAMPLED_JOBS);
      jobs += count;
      for (const payload of payloads) payloadBytes += (store.bytesAt(payload) * count) / payloads.length;
      for (const { name, kind } of JOB_FOLDERS.filter(isReady)) {
        const records = await browser.keys(...range(`${name}/`), SAMPLED_JOBS);
        const weight = countIn(name) / records.length;
        for (const record of records) {
          const lineBytes = kind === "keyless" ? 0 : LINE_COPIES * record.key.length;
          payloadBytes += weight * (lineBytes + RECORD_COPIES * Math.max(0, store.bytesAt(record) - JOB_BYTES / 2));
        }
      }
    }
    return { jobs, payloadBytes };
  } finally {
    browser.close();
  }
}

function queuesAddedTo(puts: readonly api.PutRequest[]): ReadonlySet<string> {
  return new Set(puts.flatMap((put) => queueOf(put, "jobs") ?? []));
}

function endsClaim({ deletions }: Branch): boolean {
  return deletions.some((deletion) => queueOf(deletion, "active") !== undefined);
}

function queuesWithStacks(puts: readonly api.PutRequest[]): ReadonlySet<string> {
  const stacks = puts.filter(({ value }) => keyStringOf(value.subarray(0, STACK_FIELD.length)) === STACK_FIELD);
  return new Set(stacks.flatMap((put) => queueOf(put, "ready") ?? queueOf(put, "dead") ?? []));
}

function queueOf(request: { readonly key: Uint8Array }, role: JobKey["role"]): string | undefined {
  const job = jobKeyOf(keyStringOf(request.key));
  return job?.role === role ? job.queue : undefined;
}
