/**
 * Reads history back to the last compaction: the changes of one key, and the deleted keys under a
 * prefix.
 *
 * Both replay a watch, so they work with any etcd server. A watch does not signal when it has
 * caught up, so the client sends progress requests. That requires a full-duplex transport.
 */
import * as api from "../../api/index.ts";
import { backoffMs } from "../../base/async/backoff.ts";
import { keyStringOf } from "../../base/bytes/bytes.ts";
import { type CallOptions, Deadline, pause } from "../deadline.ts";
import { InvalidUseError } from "../errors.ts";
import type { Caller } from "../transports/retrying-caller.ts";
import type { Coding, KeyInput, KeyRange, KeyValue } from "../values/coding.ts";
import { filtersOf, type WatchEvent, watchEvent } from "../watches/watch.ts";
import type { WatchHub } from "../watches/watch-hub.ts";
import { headerOf } from "./results.ts";

/** The last version of a deleted key, and the revision that deleted it. */
export interface DeletedPair<V = string, K = string> {
  readonly kv: KeyValue<V, K>;
  readonly revision: number;
}

/** Longer than the usual default, since the history can be large. */
const TIMEOUT_MS = 60_000;
const ASK_FIRST_MS = 5;
const ASK_MAX_MS = 200;
/** Ranges per transaction. The server's default limit is 128. */
const RANGES = 100;

interface Past {
  readonly caller: Caller;
  readonly hub: WatchHub;
  readonly deadline: Deadline;
}

async function within<Result>(caller: Caller, hub: WatchHub, options: CallOptions, work: (past: Past) => Promise<Result>): Promise<Result> {
  const deadline = new Deadline(caller.clock, options.timeoutMs ?? TIMEOUT_MS, options.signal, caller.closing);
  try {
    return await work({ caller, hub, deadline });
  } finally {
    deadline.done();
  }
}

/** Newest first. If the key existed at the compaction revision, that version comes last. */
export function historyOf<V, K>(
  caller: Caller,
  hub: WatchHub,
  coding: Coding<V, K>,
  key: KeyInput<K>,
  options: CallOptions = {},
): Promise<WatchEvent<V, K>[]> {
  return within(caller, hub, options, async (past) => {
    const range = coding.range(key, undefined);
    let events: api.Event[] = [];
    const begin = (): void => {
      events = [];
    };
    const { compacted } = await eachEvent(past, range, { previous: false, filters: [] }, begin, (event) => events.push(event));
    if (compacted > 0) {
      const request = api.RangeRequest.create({ ...range, revision: compacted });
      const [kv] = (await past.caller.unary(api.KvService.range, request, { signal: past.deadline.signal }, "read")).kvs;
      if (kv !== undefined && kv.modRevision < (events[0]?.kv?.modRevision ?? Number.POSITIVE_INFINITY))
        events.unshift(api.Event.create({ kv }));
    }
    return events.reverse().map((event) => watchEvent(coding, event));
  });
}

/** Returns the deleted keys in key order. */
export function deletedBelow<V, K>(
  caller: Caller,
  hub: WatchHub,
  coding: Coding<V, K>,
  prefix: KeyInput<K>,
  options: CallOptions = {},
): Promise<DeletedPair<V, K>[]> {
  return within(caller, hub, options, async (past) => {
    const last = new Map<string, { readonly kv: api.KeyValue; readonly revision: number }>();
    const range = coding.range(prefix, { prefix: true });
    const wanted = { previous: true, filters: filtersOf("deletes") };
    const { revision } = await eachEvent(
      past,
      range,
      wanted,
      () => last.clear(),
      ({ kv, prevKv }) => {
        if (kv !== undefined && prevKv !== undefined) last.set(keyStringOf(prevKv.key), { kv: prevKv, revision: kv.modRevision });
      },
    );
    const names = [...last.keys()].sort();
    const gone: DeletedPair<V, K>[] = [];
    for (let from = 0; from < names.length; from += RANGES) {
      const some = names.slice(from, from + RANGES).map((name) => last.get(name) as { kv: api.KeyValue; revision: number });
      const success = some.map(({ kv }) =>
        api.RequestOp.create({ requestRange: api.RangeRequest.create({ key: kv.key, countOnly: true, revision }) }),
      );
      const { responses } = await past.caller.unary(
        api.KvService.txn,
        api.TxnRequest.create({ success }),
        { signal: past.deadline.signal },
        "read",
      );
      some.forEach(({ kv, revision: deleted }, i) => {
        if (responses[i]?.responseRange?.count === 0) gone.push({ kv: coding.pair(kv), revision: deleted });
      });
    }
    return gone;
  });
}

/**
 * Visits all uncompacted events, oldest first, up to the returned `revision`. The returned
 * `compacted` is the compaction revision, or 0 if the history is complete. If a compaction
 * interrupts the replay, it calls `begin` and starts over.
 */
async function eachEvent(
  past: Past,
  range: KeyRange,
  wanted: { readonly previous: boolean; readonly filters: readonly number[] },
  begin: () => void,
  visit: (event: api.Event) => void,
): Promise<{ readonly revision: number; readonly compacted: number }> {
  const { caller, deadline } = past;
  const request = api.RangeRequest.create({ ...range, countOnly: true });
  const { revision } = headerOf(await caller.unary(api.KvService.range, request, { signal: deadline.signal }, "read"));
  for (let compacted = 0; ;) {
    begin();
    try {
      await follow(past, { ...range, ...wanted, startRevision: Math.max(1, compacted) }, revision, visit);
      return { revision, compacted };
    } catch (error) {
      if (!(error instanceof api.CompactedError) || error.compacted <= compacted) throw error;
      compacted = error.compacted;
    }
  }
}

async function follow(
  { caller, hub, deadline }: Past,
  range: KeyRange & { readonly previous: boolean; readonly filters: readonly number[]; readonly startRevision: number },
  upTo: number,
  visit: (event: api.Event) => void,
): Promise<void> {
  let arrive: () => void = () => undefined;
  let fail: (error: unknown) => void = () => undefined;
  let arrived = false;
  const over = new Promise<void>((resolve, reject) => {
    arrive = () => {
      arrived = true;
      resolve();
    };
    fail = reject;
  });
  const reached = (revision: number): void => {
    if (revision >= upTo) arrive();
  };
  const handle = hub.open(
    { ...range, progressNotify: false, requireLeader: true },
    {
      onCreated: () => undefined,
      onEvents: (events, revision) => {
        for (const event of events) if (!arrived && (event.kv?.modRevision ?? 0) <= upTo) visit(event);
        reached(revision);
      },
      onProgress: reached,
      onEnd: (error) => {
        arrived = true;
        fail(error);
      },
    },
  );
  try {
    for (let retries = 0; !arrived; retries++) {
      await Promise.race([over, pause(caller.clock, backoffMs(retries, ASK_FIRST_MS, ASK_MAX_MS), deadline.signal)]);
      if (!arrived && !handle.requestProgress() && !caller.endpoints.fullDuplex)
        throw new InvalidUseError(
          "history can only be read over gRPC or from an in-process member, because HTTP/JSON does not support watch progress requests",
        );
    }
    await over;
  } finally {
    handle.close();
    over.catch(() => undefined);
  }
}
