/** RangeStream: a range in chunks at one revision (docs/reference/semantics.md, "Ranges"). */
import * as api from "../../api/index.ts";
import { rpcError } from "../../api/rpc-errors.ts";
import type { Identity } from "../../auth/index.ts";
import { bytesOfKey } from "../../base/bytes/bytes.ts";
import { costOf, isEncodable } from "../../mvcc/index.ts";
import type { CallContext } from "../calls/services.contract.ts";
import type { ServiceCore } from "./core.ts";
import type { Forecast, ScheduledResponses } from "./scheduled-responses.ts";

const FIRST_CHUNK_KEYS = 10;

interface Chunk {
  readonly response: api.RangeResponse;
  /** The number of its key-values. */
  readonly length: number;
  /** Where the next chunk starts. Undefined if there is none. */
  readonly nextKey: Uint8Array | undefined;
}

/** @throws range-stream-sort, range-stream-filters */
export function checkRangeStream(request: api.RangeRequest): void {
  const { sortOrder, sortTarget, minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = request;
  const isInOrder = sortOrder === api.SortOrder.NONE || (sortOrder === api.SortOrder.ASCEND && sortTarget === api.SortTarget.KEY);
  if (!isInOrder) throw rpcError("range-stream-sort");
  if (minModRevision !== 0 || maxModRevision !== 0 || minCreateRevision !== 0 || maxCreateRevision !== 0) {
    throw rpcError("range-stream-filters");
  }
}

/**
 * As in etcd, a chunk's key limit follows the encoded size of the chunk before.
 *
 * Invariant: the chunks sent so far hold each key of the range before `key` exactly once.
 */
export async function* streamRange(
  core: Pick<ServiceCore, "config" | "clock" | "state" | "access" | "header" | "onRead">,
  responses: ScheduledResponses,
  request: api.RangeRequest,
  context: CallContext,
  caller: Identity | undefined,
): AsyncGenerator<api.RangeStreamResponse> {
  const targetBytes = core.config.maxRequestBytes;
  let keysLimit = FIRST_CHUNK_KEYS;
  let remaining = request.limit > 0 ? request.limit : Number.POSITIVE_INFINITY;
  let { key, revision } = request;
  let first: { readonly revision: number; readonly count: number } | undefined;
  let forecast: Forecast | undefined;
  for (;;) {
    const limit = Math.min(keysLimit, remaining);
    const part = { ...request, key, revision, limit };
    const isOnlyChunk = first === undefined && limit === remaining;
    const isSorted = request.sortTarget !== api.SortTarget.KEY && !isOnlyChunk && !request.countOnly;
    const { response, length, nextKey } = await timed(core, () =>
      isSorted ? readSortedChunk(responses, part, context) : readChunk(responses, part, context, forecast),
    );
    core.access.confirm(caller);
    first ??= { revision: response.header?.revision ?? core.state.store.revision, count: response.count };
    if (revision <= 0) revision = first.revision;
    remaining -= length;
    const isLast = nextKey === undefined || remaining <= 0;
    response.header = isLast ? core.header(first.revision) : undefined;
    response.count = isLast ? first.count : 0;
    response.more &&= remaining <= 0;
    // The transport releases an encoded chunk, so it is measured before it is sent.
    const bytes = response instanceof api.EncodedRange ? response.pairBytes : api.RangeResponse.byteLength(response);
    yield api.RangeStreamResponse.create({ rangeResponse: response });
    if (isLast) return;
    key = nextKey;
    forecast = { count: (forecast ?? first).count - length, cost: costOf(length, bytes) };
    if (bytes < targetBytes / 2) keysLimit *= 2;
    else if (bytes > targetBytes * 2) keysLimit = Math.max(1, Math.floor(keysLimit / 2));
  }
}

async function timed({ clock, onRead }: Pick<ServiceCore, "clock" | "onRead">, read: () => Promise<Chunk>): Promise<Chunk> {
  const startMs = clock.monotonicMs();
  let chunk: Chunk | undefined;
  try {
    chunk = await read();
    return chunk;
  } finally {
    onRead("RangeStreamChunk", chunk !== undefined, clock.monotonicMs() - startMs);
  }
}

async function readChunk(
  responses: ScheduledResponses,
  request: api.RangeRequest,
  context: CallContext,
  forecast: Forecast | undefined,
): Promise<Chunk> {
  if (context.form === "pieces" && isEncodable(request)) {
    const { response, nextKey } = await responses.encoded(request, context, forecast);
    return { response, length: response.length, nextKey: nextKey === undefined ? undefined : bytesOfKey(nextKey) };
  }
  const response = await responses.objects(request, context);
  const lastKey = response.more ? response.kvs.at(-1)?.key : undefined;
  return { response, length: response.kvs.length, nextKey: lastKey && keyAfter(lastKey) };
}

/**
 * A sorted range with a limit can skip a key, so no chunk could continue after it. This finds the
 * chunk's end in key order first, and then sorts all keys up to there.
 */
async function readSortedChunk(responses: ScheduledResponses, request: api.RangeRequest, context: CallContext): Promise<Chunk> {
  const inKeyOrder = { ...request, sortTarget: api.SortTarget.KEY, keysOnly: true };
  // Without `carry`, the keys leave the memory pool before the second read may wait for it.
  const keys = await responses.objects(inKeyOrder, { flow: context.flow, signal: context.signal, form: context.form });
  const lastKey = keys.kvs.at(-1)?.key;
  if (lastKey === undefined) return { response: keys, length: 0, nextKey: undefined };
  keys.kvs = [];
  const rangeEnd = keyAfter(lastKey);
  const revision = request.revision > 0 ? request.revision : (keys.header as api.ResponseHeader).revision;
  const { kvs } = await responses.objects({ ...request, rangeEnd, revision }, context);
  return { response: { ...keys, kvs }, length: kvs.length, nextKey: keys.more ? rangeEnd : undefined };
}

function keyAfter(key: Uint8Array): Uint8Array {
  const next = new Uint8Array(key.length + 1);
  next.set(key);
  return next;
}
