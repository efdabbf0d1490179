/** A virtualized table of all keys in a folder. */
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { count } from "../bytes/amounts.ts";
import { type ByteText, fromBase64 } from "../bytes/byte-text.ts";
import type { KeyRow } from "../contract.ts";
import { go, past } from "../member/route.ts";
import { ErrorMessage, Loading, Size } from "../parts/error-message.tsx";
import { KeyName, KeyParts } from "../parts/key-name.tsx";
import { useLongList } from "../parts/long-list.ts";
import { texts } from "../texts.ts";
import { useRows } from "./rows.ts";

const ROW = 28;
const HEAD = 30;

interface ListProps {
  readonly prefix: ByteText;
  readonly chosen: ByteText | undefined;
  /** A change to this value reloads the visible rows. */
  readonly generation: number;
}

export function KeyList({ prefix, chosen, generation }: ListProps) {
  const box = useRef<HTMLDivElement>(null);
  const rows = useRows(prefix, past.value);
  const total = rows.count ?? 0;
  const list = useLongList(box, total, ROW, HEAD);
  const [active, setActive] = useState(0);
  const { first, last, show } = list;

  useLayoutEffect(() => rows.want(first, Math.max(first, last)), [rows, first, last]);
  const shown = useRef(generation);
  useEffect(() => {
    if (shown.current !== generation) rows.refresh();
    shown.current = generation;
  }, [rows, generation]);
  useShowChosen(rows, chosen, (rank) => {
    setActive(rank);
    show(rank);
  });

  const open = (rank: number): void => {
    const row = rows.row(rank);
    setActive(rank);
    if (row !== undefined) go({ key: fromBase64(row.key), view: undefined });
  };
  const pressed = (event: KeyboardEvent): void => {
    const target = {
      ArrowDown: active + 1,
      ArrowUp: active - 1,
      PageDown: active + list.fits,
      PageUp: active - list.fits,
      Home: 0,
      End: total - 1,
    }[event.key];
    if (event.key === "Enter" || event.key === " ") open(active);
    else if (target === undefined || event.ctrlKey || event.altKey || event.metaKey) return;
    else {
      const bounded = Math.min(Math.max(0, target), total - 1);
      setActive(bounded);
      show(bounded);
    }
    event.preventDefault();
  };

  if (rows.count === undefined) return rows.error === undefined ? <Loading /> : <ErrorMessage error={rows.error} />;
  const visible = Array.from({ length: Math.max(0, last - first + 1) }, (_, at) => first + at);
  return (
    <>
      <ErrorMessage error={rows.error} at={rows.receivedAt} />
      <div ref={box} class="long-list">
        <div style={{ height: `${list.height}px` }}>
          <table
            // biome-ignore lint/a11y/noNoninteractiveElementToInteractiveRole: ARIA grid.
            role="grid"
            aria-label={texts.keysBelow(prefix)}
            aria-rowcount={total + 1}
            aria-activedescendant={total === 0 ? undefined : `row-${active}`}
            tabIndex={0}
            onKeyDown={pressed}
            style={{ top: `${Math.round(list.top)}px` }}
          >
            <thead>
              <tr aria-rowindex={1}>
                <th scope="col">{texts.key}</th>
                <th scope="col" class="number">
                  {texts.size}
                </th>
                <th scope="col" class="number" title={texts.changedAtLong}>
                  {texts.revision}
                </th>
              </tr>
            </thead>
            <tbody>
              {visible.map((rank) => (
                <Row
                  key={rank}
                  rank={rank}
                  row={rows.row(rank)}
                  prefix={prefix}
                  isActive={rank === active}
                  chosen={chosen}
                  open={() => open(rank)}
                />
              ))}
            </tbody>
          </table>
        </div>
      </div>
    </>
  );
}

/** Scrolls to the key that the URL selects. */
function useShowChosen(rows: ReturnType<typeof useRows>, chosen: ByteText | undefined, show: (rank: number) => void): void {
  const ready = rows.count !== undefined;
  const latest = useRef(show);
  latest.current = show;
  useEffect(() => {
    if (chosen === undefined || !ready) return undefined;
    const ended = new AbortController();
    rows.rankOf(chosen, ended.signal).then(
      (rank) => latest.current(rank),
      // The list reports its own errors. Without a position, it just does not scroll.
      () => undefined,
    );
    return () => ended.abort();
  }, [rows, chosen, ready]);
}

interface RowProps {
  readonly rank: number;
  readonly row: KeyRow | undefined;
  readonly prefix: ByteText;
  readonly isActive: boolean;
  readonly chosen: ByteText | undefined;
  readonly open: () => void;
}

function Row({ rank, row, prefix, isActive, chosen, open }: RowProps) {
  const key = row === undefined ? undefined : fromBase64(row.key);
  const isChosen = key !== undefined && key === chosen;
  return (
    <tr id={`row-${rank}`} aria-rowindex={rank + 2} aria-selected={isChosen} class={isActive ? "active" : ""} onClick={open}>
      {row === undefined || key === undefined ? (
        <td colSpan={3} class="muted">
          …
        </td>
      ) : (
        <>
          <td>
            <KeyName bytes={key} below={prefix} />
            <KeyParts bytes={key} below={prefix} />
            {row.lease !== undefined && (
              <span class="sign" title={texts.hasLease}>
                {" "}
                <svg viewBox="0 0 10 12" width="9" height="11" role="img" aria-label={texts.hasLease}>
                  <path d="M1 .8h8L1 11.2h8z" fill="none" stroke="currentColor" stroke-width="1.3" stroke-linejoin="round" />
                </svg>
              </span>
            )}
          </td>
          <td class="number">
            <Size bytes={row.size} />
          </td>
          <td class="number">{count(row.modRevision)}</td>
        </>
      )}
    </tr>
  );
}
