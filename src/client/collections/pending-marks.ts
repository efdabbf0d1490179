/**
 * Keeps the indexes exact during a deploy beside replicas of 0.10.0, and after a rollback. Their
 * indexes are functions, so neither release can compute the entries of the other. Each therefore
 * replaces a record's entries in such an index with a mark:
 *
 *     index/<index>/pending/<id>   the record has no entries in this index yet
 *     unique/<name>/guard          writes of new unique keys conflict with each other
 *
 * Invariants:
 * 1. A read or a check of a unique key computes the entries of all marked records. With too many
 *    marks, it first waits for the backfill, which replaces them with entries.
 * 2. A write of a new unique key fails if a replica that declares a unique index of that name takes
 *    the key meanwhile. One of two conditions holds at its commit:
 *    - Usually, no mark was written since the check, and the index has no guard key.
 *    - Beside a busy replica of 0.10.0 that would never hold, so a retry creates the guard key,
 *      which expires. While it exists, each write of a new key reads and rewrites it, in both
 *      releases. A duplicate that a replica without the index writes meanwhile could as well have
 *      come later.
 */
import { EMPTY_BYTES, utf8Bytes } from "../../base/bytes/bytes.ts";
import { IndexNotReadyError } from "../concurrency/errors.ts";
import { compare, op } from "../kv/txn.ts";
import { outsideStm } from "../stm/stm-outside.ts";
import type { StmScope } from "../stm/stm-scope.ts";
import { endOf, type Index } from "./layout.ts";
import { cannotWrite, type ReadOptions, type Stored, WAIT_MS } from "./stored.ts";

/** With more marks, an index counts as incomplete. One request reads so many records. */
export const PENDING_MAX = 128;
/**
 * A write compares no marked record. It accepts more than it waits for, so that one wait suffices.
 */
export const WRITE_PENDING_MAX = 8 * PENDING_MAX;
/** In a transaction's read, each marked record takes one of the 128 comparisons. */
export const READ_PENDING_MAX = 16;
const GUARD_TTL_SECONDS = 10;

export interface Marks {
  /** Undefined if there are too many, or the backfill runs. */
  readonly ids: string[] | undefined;
  /** The backfill has not passed all records yet. */
  readonly isFilling: boolean;
  readonly hasGuard: boolean;
  readonly revision: number;
}

/** Takes the first keys with the prefix `pending`. See {@link Marks.ids}. */
export function markedIds(index: Index, kvs: readonly { readonly key: string }[], max: number): string[] | undefined {
  if (kvs.length > max || kvs[0]?.key === index.pending) return undefined;
  return kvs.map(({ key }) => key.slice(index.pending.length));
}

/** Also returns the results of the `further` reads, which share the request. */
export async function readMarks<T>(
  { client }: Stored<T>,
  index: Index,
  max: number,
  { revision, signal }: ReadOptions,
  further: readonly { prefix: string; limit: number }[] = [],
): Promise<[Marks, further: string[][]]> {
  const ranges = [{ prefix: index.pending, limit: max + 1 }, ...further];
  const read = await client
    .txn()
    .do(op.get(index.guard, { revision }))
    .do(...ranges.map(({ prefix, limit }) => op.range(prefix, { prefix: true, limit, revision })))
    .commit({ signal });
  const [guard, pending, ...found] = read.results;
  const [ids, isFilling] = [markedIds(index, pending?.kvs ?? [], max), pending?.kvs[0]?.key === index.pending];
  const marks = { ids, isFilling, hasGuard: guard !== undefined, revision: revision || read.revision };
  return [marks, found.map(({ kvs }) => kvs.map(({ key }) => key))];
}

/** Computes what the backfill would store for the marked records. */
export async function markedEntries<T>(stored: Stored<T>, index: Index, ids: readonly string[], options: ReadOptions): Promise<string[]> {
  const values = await stored.values(ids, options);
  return values.flatMap((value, at) => (value === undefined ? [] : stored.entriesOf(index, ids[at] as string, value)));
}

/**
 * The marked IDs for a transaction's read, or undefined if the index is incomplete. A further mark
 * is a conflict. The caller must read each record, because a write may leave its mark as it is.
 * @throws IndexNotReadyError
 */
export async function lockedMarks<T>(stored: Stored<T>, scope: StmScope, index: Index): Promise<string[] | undefined> {
  const [{ ids, revision }] = await scope.attempt.peek((options) => readMarks(stored, index, READ_PENDING_MAX, options));
  // A busy replica of 0.10.0 can win every time.
  if (ids?.length !== 0 && (scope.attempt.retryingForMs ?? 0) > WAIT_MS)
    throw new IndexNotReadyError({ collection: stored.layout.name, index: index.name, hasOldWriter: true });
  if (ids !== undefined) requireNoNewMarks(scope, index, revision);
  return ids;
}

function requireNoNewMarks(scope: StmScope, index: Index, revision: number): void {
  scope.requireNoPuts(index.pending, endOf(index.pending), revision);
}

/** Adds one of the two conditions in this file's header. */
export async function excludeRivals<T>(
  stored: Stored<T>,
  scope: StmScope,
  index: Index,
  { ids, hasGuard, revision }: Marks,
): Promise<void> {
  const { attempt } = scope;
  scope.requireNoPuts(index.guard, `${index.guard}\0`, revision);
  if (hasGuard) {
    if ((await scope.read(index.guard)).stored === undefined) throw attempt.restart();
    // `stm-fairness.ts` takes a write of the same value for a touch.
    scope.put(index.guard, utf8Bytes(String(revision)), { keepLease: true });
    return;
  }
  if (attempt.isRetry && ids?.length !== 0 && (await createGuard(stored, index, attempt.signal))) throw attempt.restart();
  requireNoNewMarks(scope, index, revision);
}

/** False if there is no space for it. */
function createGuard<T>({ client }: Stored<T>, { guard }: Index, signal: AbortSignal): Promise<boolean> {
  const creation = client
    .txn()
    .if(compare.absent(guard))
    .do(op.put(guard, EMPTY_BYTES, { ttlSeconds: GUARD_TTL_SECONDS }));
  return outsideStm(() => creation.commit({ signal, retry: "always" })).then(
    () => true,
    (error) => (cannotWrite(error) ? false : Promise.reject(error)),
  );
}
