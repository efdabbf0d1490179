/**
 * Reads the records of a selection in one `stm` attempt.
 *
 * Invariant: the commit fails if a record has entered, left or changed in the range that was read.
 * - A record that enters puts a key into the range, or a mark if its writer is 0.10.0. One
 *   comparison finds either, also in an empty range.
 * - A comparison of a range cannot see a deleted key. So each record that was found, and each that
 *   has a mark, is compared by itself.
 *
 * With a `limit`, the compared range ends at the last key that was read.
 *
 * An undecodable record in the result is an error, because its place is not free.
 */
import { utf8Bytes } from "../../base/bytes/bytes.ts";
import { InvalidUseError } from "../errors.ts";
import { counter } from "../kv/requests.ts";
import { RANGE_KEYS_MAX } from "../stm/stm-attempt.ts";
import type { RecordWrites } from "./record-writes.ts";
import { Selection } from "./selection.ts";
import type { RecordRangeOptions } from "./types.ts";

interface Positioned {
  readonly id: string;
  readonly key: string;
}

/** Returns the IDs in their order. The transaction has read their records. */
export async function idsInRange<T>(writes: RecordWrites<T>, options: RecordRangeOptions): Promise<string[]> {
  const { scope, services } = writes;
  const { stored } = services;
  const { records } = stored.layout;
  const selection = Selection.of(services, options);
  const { index, range } = selection;
  const limit = counter(options.limit ?? RANGE_KEYS_MAX, "limit");
  if (limit === 0) throw new InvalidUseError("limit must be at least 1");
  if (range.isEmpty) return [];
  const order = options.descending === true ? "descending" : "ascending";
  const written = scope.writtenKeys(records).map((key) => key.slice(records.length));
  const others = index === undefined ? written : [...written, ...(await writes.unlisted(index, (entry) => range.has(entry)))];

  // Some keys give no record: they are stale or repeated, or this transaction has moved the record.
  for (let wanted = limit; ; wanted *= 2) {
    const { keys, more, revision, start } = await scope.attempt.pinned((at) =>
      range.fromStart(async (start) => {
        const read = await stored.client.keys(start, { ...at, end: range.end, limit: wanted, sort: { by: "key", order } });
        return { ...read, start };
      }),
    );
    if (more && options.limit === undefined)
      throw new InvalidUseError(`the selection has more than ${limit} records, which is too many for stm; narrow it, or pass a limit`);
    const listed = keys.map(({ key }) => ({ key, id: index === undefined ? key.slice(records.length) : index.split(key)[1] }));
    const last = more ? listed.at(-1)?.key : undefined;
    const isRead = ({ key }: { key: string }): boolean => range.has(key) && (last === undefined || range.compare(key, last) <= 0);
    const found = (await positioned(writes, selection, listed, others)).filter(isRead);
    if (more && found.length < limit) continue;

    const [from, end] = last === undefined ? [start, range.end] : order === "ascending" ? [start, `${last}\0`] : [last, range.end];
    scope.requireNoPuts(from, end, revision, listed.length);
    await range.requireTypes(
      stored,
      found.map(({ key }) => ({ key: utf8Bytes(key) })),
      { signal: scope.attempt.signal },
    );
    return found
      .sort((a, b) => range.compare(a.key, b.key))
      .slice(0, limit)
      .map(({ id }) => id);
  }
}

/** Reads the records, and returns those that are in the selection as the transaction sees them. */
async function positioned<T>(
  writes: RecordWrites<T>,
  { index, range }: Selection<T>,
  listed: readonly Positioned[],
  others: readonly string[],
): Promise<Positioned[]> {
  const { stored } = writes.services;
  const { records } = stored.layout;
  const ids = [...new Set([...listed.map(({ id }) => id), ...others])];
  await writes.scope.preload(ids.map((id) => records + id));
  const found: Positioned[] = [];
  for (const id of ids) {
    const value = await writes.value(id);
    if (value === undefined) continue;
    const place = index === undefined ? [records + id] : stored.placeOf(index, id, value);
    const key = range.firstOf(place ?? listed.filter((one) => one.id === id).map((one) => one.key));
    if (key !== undefined) found.push({ id, key });
  }
  return found;
}
