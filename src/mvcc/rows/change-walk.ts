/**
 * Iterates over rows in revision order. Change rows are interleaved with the link rows of the
 * server's batches (see `linkKey`), so every ordered scan must go through this module.
 */
import type { Backend, BackendIterator, BackendRange, BackendRow, IterateOptions } from "../../storage/backend/backend.ts";
import { isLinkKey } from "../../storage/backend/row-spaces.ts";
import { RowCorruptError } from "../errors.ts";
import { isRowKey, mainOf, subOf } from "./revision.ts";
import { missing, type Rows } from "./rows.ts";

export type LinkVisitor = (key: Uint8Array, value: Uint8Array) => void;

/**
 * The rows between two row keys, which must be of written revisions. No row is skipped: a slice is
 * handed out only if it has every listed position up to its last row, and the end only if no
 * position is left. The caller verifies the values. @throws RowCorruptError
 */
export function walkChanges(
  { backend, list }: Pick<Rows, "backend" | "list">,
  range: { readonly gte: Uint8Array; readonly lt: Uint8Array },
  options?: IterateOptions,
): BackendIterator {
  const rows = walkUnchecked(backend, range, undefined, options);
  // The first position that was not seen yet.
  let main = mainOf(range.gte);
  let sub = subOf(range.gte);
  const passTo = (key: Uint8Array): void => {
    const toMain = mainOf(key);
    const toSub = subOf(key);
    if (toMain === main && toSub === sub) return;
    if (list.seek(main, sub) && (list.main - toMain || list.sub - toSub) < 0) missing(list.main, list.sub);
  };
  return {
    async next(limit, bytesMax) {
      const slice = await rows.next(limit, bytesMax);
      if (slice.length === 0) passTo(range.lt);
      for (const [key] of slice) {
        if (!isRowKey(key) || (mainOf(key) - main || subOf(key) - sub) < 0) {
          throw new RowCorruptError({ main: mainOf(key), sub: subOf(key), problem: "has an invalid or out-of-order key" });
        }
        passTo(key);
        main = mainOf(key);
        sub = subOf(key) + 1;
      }
      return slice;
    },
    close: () => rows.close(),
  };
}

/** As the backend's `iterate`, without the links: those are shown to `onLink`. */
export function walkUnchecked(backend: Backend, range: BackendRange, onLink?: LinkVisitor, options?: IterateOptions): BackendIterator {
  const rows = backend.iterate(range, options);
  return {
    async next(limit, bytesMax) {
      for (;;) {
        const slice = await rows.next(limit, bytesMax);
        const changes = changesOf(slice, onLink);
        // An empty slice would signal the end.
        if (changes.length > 0 || slice.length === 0) return changes;
      }
    },
    close: () => rows.close(),
  };
}

function changesOf(rows: readonly BackendRow[], onLink: LinkVisitor | undefined): readonly BackendRow[] {
  let at = 0;
  while (at < rows.length && !isLinkKey((rows[at] as BackendRow)[0])) at += 1;
  if (at === rows.length) return rows;
  const changes = rows.slice(0, at);
  for (; at < rows.length; at += 1) {
    const row = rows[at] as BackendRow;
    if (isLinkKey(row[0])) onLink?.(row[0], row[1]);
    else changes.push(row);
  }
  return changes;
}
