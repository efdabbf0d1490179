/**
 * Reads the records of a selection in one `stm` attempt.
 *
 * Invariant: the commit fails if a record has entered, left or changed in the range that was read.
 * - A record that enters puts a key into the range, or a mark if its writer lacks the index. One
 *   comparison finds either, also in an empty range.
 * - A comparison of a range cannot see a deleted key. So each record that was found, and each that
 *   has a mark, is compared by itself.
 *
 * With a `limit`, the compared range ends at the last key that was read.
 *
 * An undecodable record in the range is an error, because its place is not free. If it has no
 * entry, its place is the one that another version of the index gives it, as in `unique-keys.ts`.
 * If no version has placed it, it may belong anywhere, and is an error in every range.
 */
import { utf8Bytes } from "../../../base/bytes/bytes.ts";
import { InvalidUseError } from "../../errors.ts";
import { counter } from "../../requests.ts";
import { RANGE_KEYS_MAX } from "../stm-attempt.ts";
import { compareKeys } from "./key-range.ts";
import { endOf, type Index } from "./layout.ts";
import type { RecordWrites } from "./record-writes.ts";
import { Selection } from "./selection.ts";
import type { Services } from "./services.ts";
import { isPlaced } from "./stored.ts";
import type { RecordRangeOptions } from "./types.ts";

interface Positioned {
  readonly id: string;
  readonly key: string;
}

/** Returns the IDs in their order. The transaction has read their records. */
export async function idsInRange<T>(services: Services<T>, writes: RecordWrites<T>, options: RecordRangeOptions): Promise<string[]> {
  const { stored } = services;
  const { scope, unlisted } = writes;
  const { records } = stored.layout;
  const selection = Selection.of(services, options);
  const { index, range } = selection;
  const limit = counter(options.limit ?? RANGE_KEYS_MAX, "limit");
  if (limit === 0) throw new InvalidUseError("limit must be at least 1");
  if (range.isEmpty) return [];
  const [direction, order] = options.descending === true ? ([-1, "descending"] as const) : ([1, "ascending"] as const);
  const written = scope.writtenKeys(records).map((key) => key.slice(records.length));
  const foreign = index === undefined ? [] : await undecodableInOtherVersions(services, writes, index, written);
  const others = index === undefined ? written : [...written, ...(await unlisted.ids(index, (entry) => range.has(entry)))];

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
    const isRead = ({ key }: { key: string }): boolean => range.has(key) && (last === undefined || direction * compareKeys(key, last) <= 0);
    const blocking = foreign.find(isRead);
    if (blocking !== undefined) throw blocking.error;
    const found = (await positioned(services, writes, selection, listed, others)).filter(isRead);
    if (more && found.length < limit) continue;

    const [from, end] = last === undefined ? [start, range.end] : direction > 0 ? [start, `${last}\0`] : [last, range.end];
    scope.requireNoPuts(from, end, revision, listed.length);
    await range.requireTypes(
      stored,
      found.map(({ key }) => ({ key: utf8Bytes(key) })),
      { signal: scope.attempt.signal },
    );
    return found
      .sort((a, b) => direction * compareKeys(a.key, b.key))
      .slice(0, limit)
      .map(({ id }) => id);
  }
}

/**
 * The entries that other versions give the undecodable records with a mark, as keys of `index`.
 * @throws UndecodableError for such a record without any
 */
function undecodableInOtherVersions<T>(
  { stored }: Services<T>,
  writes: RecordWrites<T>,
  index: Index<T>,
  written: readonly string[],
): Promise<{ key: string; error: unknown }[]> {
  const { client, layout } = stored;
  const isVersion = (key: string): boolean => key.startsWith(`${layout.indexFolders}${index.name}.`);
  return writes.scope.attempt.peek(async (options) => {
    const marks = await client.keys(index.pending, { ...options, end: endOf(index.skipped), limit: 1 });
    // With "repeatable-reads", later reads are at a later revision.
    writes.unlisted.requireNoNewMarks(index, options.revision || marks.revision);
    if (marks.keys.length === 0) return [];
    const found: { key: string; error: unknown }[] = [];
    for (const folder of [index.pending, index.skipped])
      for await (const { kvs } of client.pages(folder, { ...options, prefix: true })) {
        const ids = kvs.map(({ key }) => key.slice(folder.length)).filter((id) => !written.includes(id));
        const [values, owned] = await Promise.all([
          stored.values(ids, options),
          client.getMany(
            ids.map((id) => layout.owned + id),
            options,
          ),
        ]);
        for (const [at, id] of ids.entries()) {
          const place = values[at] && stored.placeOf(index, id, values[at]);
          if (place === undefined || isPlaced(place)) continue;
          const entries = layout
            .ownedKeys(owned[at]?.value)
            .filter(isVersion)
            .map((key) => index.folder + key.slice(key.indexOf("/", layout.indexFolders.length) + 1))
            .filter((key) => key.startsWith(index.entries));
          if (entries.length === 0) throw place.error;
          for (const key of entries) found.push({ key, error: place.error });
        }
      }
    return found;
  });
}

/** Reads the records, and returns those that are in the selection as the transaction sees them. */
async function positioned<T>(
  { stored, verifier }: Services<T>,
  { scope }: RecordWrites<T>,
  { index, range }: Selection<T>,
  listed: readonly Positioned[],
  others: readonly string[],
): Promise<Positioned[]> {
  const { records } = stored.layout;
  const entries = new Map<string, string | undefined>(listed.map(({ id, key }) => [id, key]));
  for (const id of others) entries.set(id, undefined);
  await scope.preload([...entries.keys()].map((id) => records + id));
  const [found, differing]: [Positioned[], Positioned[]] = [[], []];
  for (const [id, entry] of entries) {
    const { stored: value } = await scope.read(records + id);
    if (value === undefined) continue;
    const place = index === undefined ? [records + id] : stored.placeOf(index, id, value);
    if (!isPlaced(place)) {
      // To leave it out would report its place as free.
      if (entry !== undefined) throw place.error;
    } else if (entry !== undefined && !place.includes(entry)) differing.push({ id, key: entry });
    else {
      const key = range.firstOf(place);
      if (key !== undefined) found.push({ id, key });
    }
  }
  if (index === undefined || differing.length === 0) return found;
  const keys = differing.map(({ key }) => key);
  const stale = await scope.attempt.peek((options) => verifier.staleAmong(index, keys, options));
  return [...found, ...differing.filter(({ key }) => !stale.includes(key))];
}
