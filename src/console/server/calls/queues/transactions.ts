/**
 * The calls `jobTxn`, `pauseTxn`, `retryAllTxn` and `discardAllTxn` build the transactions of the
 * client's `WorkQueue`, and write nothing. The page commits them through `call/kv/txn`, so
 * permissions, the read-only mode and the audit log apply as to any other write.
 */
import { EMPTY_BYTES, type KeyString } from "../../../../base/bytes/bytes.ts";
import { op } from "../../../../client/kv/txn.ts";
import type { KnownChange } from "../../../../mvcc/index.ts";
import { JOB_ACTIONS, type JobAction, type JobState, type JobTxnResponse } from "../../../ui/contract.ts";
import { notBefore } from "../browse.ts";
import type { ConsoleHandler } from "../console-core.ts";
import { Fields, nextPage, wrongRequest } from "../request.ts";
import { layoutIn, type QueueView, withQueue } from "./queue-view.ts";
import { inRetryOrder, type PlacedJob } from "./retry-order.ts";
import { guarded, type Write } from "./txn-json.ts";

const BATCH_JOBS_MAX = 100;
/** The JSON of a batch, which must stay far below the request limit. */
export const BATCH_CHARACTERS_MAX = 256 * 1024;
/** A nested transaction's operations count towards the limit of the outer one. */
const OPS_PER_JOB = 5;

/** A delayed job may have become due since the page showed it. */
const STATES_OF: Readonly<Record<JobAction, readonly JobState[]>> = {
  retry: ["dead"],
  run: ["delayed", "waiting"],
  remove: ["delayed", "waiting", "dead"],
  abort: ["active"],
};

export const jobTxn: ConsoleHandler = async (core, request, context): Promise<JobTxnResponse> => {
  const fields = new Fields(request);
  const layout = layoutIn(fields);
  const action = fields.choice("action", JOB_ACTIONS);
  const key = fields.bytes("key") ?? "";
  const modRevision = fields.revision("modRevision");
  fields.end();
  return withQueue(core, context, layout, async (view) => {
    if (!view.isJob(key)) throw wrongRequest("this key does not belong to a job of this queue; edit it on the Keys page");
    if (!STATES_OF[action].includes(view.stateOf(key))) throw wrongRequest(`"${action}" does not apply to this key`);
    const entry = view.find(key);
    if (entry === undefined || entry.main !== modRevision) return {};
    if (action !== "abort") return { txn: guarded([entry], await writesOf(view, action, entry, view.nowMs)) };
    return { txn: guarded([entry], layout.abort(key, entry.main)) };
  });
};

export const pauseTxn: ConsoleHandler = async (core, request, context): Promise<JobTxnResponse> => {
  const fields = new Fields(request);
  const layout = layoutIn(fields);
  const paused = fields.flag("paused", true);
  fields.end();
  return withQueue(core, context, layout, async () => ({
    txn: guarded([], [paused ? op.put(layout.paused, EMPTY_BYTES) : op.delete(layout.paused)]),
  }));
};

export function batchLimit(maxTxnOps: number): number {
  return Math.max(1, Math.min(BATCH_JOBS_MAX, maxTxnOps - OPS_PER_JOB));
}

export const retryAllTxn: ConsoleHandler = (...call) => allDeadTxn("retry", ...call);
export const discardAllTxn: ConsoleHandler = (...call) => allDeadTxn("remove", ...call);

async function allDeadTxn(action: "retry" | "remove", ...[core, request, context]: Parameters<ConsoleHandler>): Promise<JobTxnResponse> {
  const fields = new Fields(request);
  const layout = layoutIn(fields);
  const upTo = fields.revision("upTo");
  const page = fields.next();
  fields.end();
  if (upTo === undefined) throw wrongRequest('"upTo" is required');
  const limit = batchLimit(core.member.config.maxTxnOps);
  return withQueue(core, context, layout, async (view) => {
    const from = page?.key ?? ("" as KeyString);
    // All batches use one due time, because members with different clocks may build them.
    const dueAt = page?.numbers[0] ?? Math.floor(view.nowMs);
    // One more than the batch, which is where the next batch begins.
    const jobs = await (action === "retry"
      ? inRetryOrder(core.member.state.store, view, upTo, from, limit + 1)
      : inKeyOrder(view, from, limit + 1));
    const success: object[] = [];
    let taken = 0;
    for (let characters = 0; taken < Math.min(limit, jobs.length) && characters < BATCH_CHARACTERS_MAX; taken++) {
      const entry = view.find(jobs[taken]?.key);
      if (entry === undefined || entry.main > upTo || !view.isJob(entry.key)) continue;
      const txn = guarded([entry], await writesOf(view, action, entry, dueAt));
      success.push({ request_txn: txn });
      characters += JSON.stringify(txn).length;
      await view.budget.maybeYield();
    }
    const next = jobs[taken]?.position;
    return {
      ...(success.length === 0 ? {} : { txn: { success } }),
      ...(next === undefined ? {} : { next: nextPage(view.browser.revision, next, dueAt) }),
    };
  });
}

async function inKeyOrder(view: QueueView, from: KeyString, limit: number): Promise<PlacedJob[]> {
  const [dead, to] = view.dead;
  return (await view.keys([notBefore(dead, from), to], 0, limit)).map(({ key }) => ({ key, position: key }));
}

async function writesOf(
  view: QueueView,
  action: Exclude<JobAction, "abort">,
  entry: KnownChange,
  dueAt: number,
): Promise<readonly Write[]> {
  const { layout } = view;
  const record = await view.recordAt(entry);
  if (action === "remove") return layout.remove(entry.key, record);
  if (action === "retry") return layout.revive(entry.key, record, dueAt);
  // A job that has become due meanwhile keeps its place in the queue.
  return view.stateOf(entry.key) === "waiting" ? [] : (layout.reschedule(entry.key, record, dueAt, dueAt) ?? []);
}
