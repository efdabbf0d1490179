/** What is happening below a prefix, in a form that a page can show without being redrawn, and without asking anything, for every change. */
import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import { type ByteText, toBase64 } from "../bytes/byte-text.ts";
import type { KeyChange } from "../contract.ts";
import type { CallError } from "../member/calls.ts";
import { live, type Shown } from "../member/live.ts";

/** How long a row that has changed stands out. */
const RECENT_MS = 2500;
/** The page shows news at most so often; the first after a while at once. */
const PAUSE_MS = 400;

export interface LiveState {
  /** Counts up when keys have come or gone, so that counts and places are others. */
  readonly moved: number;
  /** Counts up when rows of the list may have changed without being told. */
  readonly stale: number;
  /** Counts up with every change. */
  readonly turn: number;
  /** Counts up when the open key may have changed. */
  readonly opened: number;
  /** The last changes of keys that are on the screen. */
  readonly changes: readonly KeyChange[];
  /** Keys, as base64, that have just changed. */
  readonly recent: ReadonlySet<string>;
  /** All changes since it began, also those that were not shown. */
  readonly count: number;
  readonly error: CallError | undefined;
}

export interface LiveFolder extends LiveState {
  /** Has to be told what is on the screen: only changes of that are heard one by one. */
  readonly show: (shown: Shown) => void;
}

const QUIET: LiveState = { moved: 0, stale: 0, turn: 0, opened: 0, changes: [], recent: new Set(), count: 0, error: undefined };

/** News that the page has not shown yet. */
class News {
  count = 0;
  places = false;
  rows = false;
  opened = false;
  readonly changes = new Map<string, KeyChange>();
}

export function useLiveFolder(prefix: ByteText, wanted: boolean, open: ByteText | undefined): LiveFolder {
  const [state, setState] = useState(QUIET);
  const shown = useRef<Shown | undefined>(undefined);
  const watching = useRef<{ show(shown: Shown): void } | undefined>(undefined);
  const openKey = useRef("");
  openKey.current = open === undefined ? "" : toBase64(open);
  useEffect(() => {
    if (!wanted) return undefined;
    const recent = new Map<string, number>();
    let news = new News();
    let [timer, toldAt] = [0, 0];
    const tell = (): void => {
      timer = 0;
      if (document.hidden) {
        later(RECENT_MS);
        return;
      }
      const now = Date.now();
      toldAt = now;
      for (const [key, until] of recent) if (until < now) recent.delete(key);
      const { count, places, rows, opened, changes } = news;
      news = new News();
      setState((last) => ({
        ...last,
        moved: last.moved + (places ? 1 : 0),
        stale: last.stale + (rows ? 1 : 0),
        turn: last.turn + (count > 0 || places ? 1 : 0),
        opened: last.opened + (opened ? 1 : 0),
        changes: [...changes.values()],
        recent: new Set(recent.keys()),
        count: last.count + count,
      }));
      if (recent.size > 0) later(RECENT_MS);
    };
    const later = (ms: number): void => {
      if (timer === 0) timer = window.setTimeout(tell, ms);
    };
    const soon = (): void => {
      clearTimeout(timer);
      timer = 0;
      later(Math.max(0, toldAt + PAUSE_MS - Date.now()));
    };
    /** What was missed may be anything. */
    const missed = (): void => {
      news.places = true;
      news.opened = true;
      soon();
    };
    /** What the page has read may be older than where the watch begins. */
    let isNew = true;
    const watch = live.watch(prefix, {
      watching: () => {
        isNew = true;
      },
      changes: ({ count, moves, changes, cut }) => {
        news.count += count;
        news.places ||= moves > 0 || (cut && isNew);
        news.rows ||= cut;
        news.opened ||= cut;
        isNew = false;
        const until = Date.now() + RECENT_MS;
        for (const change of changes) {
          recent.set(change.key, until);
          news.changes.set(change.key, change);
          if (change.key === openKey.current) news.opened = true;
        }
        soon();
      },
      trouble: (error) => {
        setState((last) => ({ ...last, error }));
        if (error === undefined) missed();
      },
    });
    if (shown.current !== undefined) watch.show(shown.current);
    watching.current = watch;
    return () => {
      watching.current = undefined;
      watch.end();
      clearTimeout(timer);
      setState(QUIET);
    };
  }, [prefix, wanted]);
  const show = useMemo(
    () => (next: Shown) => {
      shown.current = next;
      watching.current?.show(next);
    },
    [],
  );
  return { ...state, show };
}
