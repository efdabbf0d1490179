/**
 * The calls `jobTxn`, `retryAllTxn` and `discardAllTxn` build the transactions of the client's
 * `WorkQueue`, and write nothing. The page commits them through `call/kv/txn`, so permissions, the
 * read-only mode and the audit log apply as to any other write.
 */
import { base64Text, type KeyString } from "../../../../base/bytes/bytes.ts";
import type { Compare, DeleteOp, Op, PutOp } from "../../../../client/txn.ts";
import type { KnownChange } from "../../../../mvcc/index.ts";
import { JOB_ACTIONS, type JobAction, type JobTxnResponse } from "../../../ui/contract.ts";
import { notBefore } from "../browse.ts";
import type { ConsoleHandler } from "../console-core.ts";
import { encoded, Fields, nextPage, wrongRequest } from "../request.ts";
import { layoutIn, type QueueView, withQueue } from "./queue-view.ts";

const BATCH_JOBS_MAX = 100;
/** Each ID appears four times in the transaction, which must stay far below the request limit. */
const BATCH_KEY_BYTES_MAX = 64 * 1024;
/** A nested transaction's operations count towards the limit of the outer one. */
const OPS_PER_JOB = 3;

type Write = Op<never, never>;

export const jobTxn: ConsoleHandler = async (core, request, context): Promise<JobTxnResponse> => {
  const fields = new Fields(request);
  const layout = layoutIn(fields);
  const action = fields.choice("action", JOB_ACTIONS);
  const key = fields.bytes("key") ?? "";
  const modRevision = fields.revision("modRevision");
  fields.end();
  const ready = [layout.ready, layout.timed, layout.waiting];
  const dead = [layout.dead, layout.deadKeyed];
  const folders = { retry: dead, run: ready, remove: [...ready, ...dead] }[action];
  if (!folders.some((folder) => key.startsWith(folder))) throw wrongRequest(`"${action}" does not apply to this key`);
  return withQueue(core, context, layout, async (view) => {
    if (!isJob(view, key)) throw wrongRequest("this key does not belong to a job; edit it on the Keys page");
    const entry = view.find(key);
    if (entry === undefined || entry.main !== modRevision) return {};
    return { txn: guarded(entry, await writesOf(view, action, entry)) };
  });
};

export const retryAllTxn: ConsoleHandler = (...call) => allDeadTxn("retry", ...call);
export const discardAllTxn: ConsoleHandler = (...call) => allDeadTxn("remove", ...call);

async function allDeadTxn(action: JobAction, ...[core, request, context]: Parameters<ConsoleHandler>): Promise<JobTxnResponse> {
  const fields = new Fields(request);
  const layout = layoutIn(fields);
  const upTo = fields.revision("upTo");
  const page = fields.next();
  fields.end();
  if (upTo === undefined) throw wrongRequest('"upTo" is required');
  const limit = Math.max(1, Math.min(BATCH_JOBS_MAX, core.member.config.maxTxnOps - OPS_PER_JOB));
  return withQueue(core, context, layout, async (view) => {
    const [dead, to] = view.dead;
    let from = notBefore(dead, page?.key);
    let bytes = 0;
    const success: object[] = [];
    for (const entry of await view.keys([from, to], 0, limit)) {
      if (bytes > BATCH_KEY_BYTES_MAX) break;
      if (entry.main <= upTo && isJob(view, entry.key)) success.push({ request_txn: guarded(entry, await writesOf(view, action, entry)) });
      bytes += entry.key.length;
      from = `${entry.key}\0` as KeyString;
      await view.budget.maybeYield();
    }
    const isLast = (await view.browser.keyAt(from, to, 0)) === undefined;
    return { ...(success.length === 0 ? {} : { txn: { success } }), ...(isLast ? {} : { next: nextPage(view.browser.revision, from) }) };
  });
}

/** A worker would take a key with more or fewer slashes for another job's. */
function isJob(view: QueueView, key: string): boolean {
  return /^(dead|dead-keyed|ready\/[^/]+|(timed|waiting)\/[^/]+\/[^/]+)\/[^/]+$/.test(key.slice(view.layout.prefix.length));
}

async function writesOf(view: QueueView, action: JobAction, entry: KnownChange): Promise<readonly Write[]> {
  const { layout, nowMs } = view;
  const value = (await view.valueOf(entry)) ?? new Uint8Array();
  if (action === "remove") return layout.remove(entry.key, value);
  if (action === "retry") return layout.revive(entry.key, value, nowMs);
  // A job that has become due meanwhile keeps its place in the queue.
  return view.stateOf(entry.key) === "waiting" ? [] : (layout.reschedule(entry.key, value, nowMs, nowMs) ?? []);
}

/** In the JSON form of `/v3/kv/txn`. */
function guarded({ key, main }: KnownChange, writes: readonly Write[]): object {
  return { compare: [{ key: encoded(key), result: "EQUAL", target: "MOD", mod_revision: String(main) }], success: writes.map(requestOf) };
}

/** The layout's writes are puts of bytes, single deletes, and transactions that compare values. */
function requestOf(write: Write): object {
  if (write.op === "txn") return { request_txn: { compare: write.if.map(sameValue), success: (write.do as Write[]).map(requestOf) } };
  const key = encoded((write as PutOp | DeleteOp).key as KeyString);
  return write.op === "put" ? { request_put: { key, value: base64Text(write.value as Uint8Array) } } : { request_delete_range: { key } };
}

function sameValue({ key, to }: Compare): object {
  return { key: encoded(key as KeyString), result: "EQUAL", target: "VALUE", value: base64Text(to as Uint8Array) };
}
