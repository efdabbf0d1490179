/**
 * Watches a prefix and batches its changes, so that the page neither renders nor fetches for each
 * one.
 */
import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import { type ByteText, toBase64 } from "../bytes/byte-text.ts";
import type { KeyChange } from "../contract.ts";
import { about } from "../member/about.ts";
import { type CallError, socket } from "../member/calls.ts";
import { live, type Shown } from "../member/live.ts";

/** How long a changed row stays highlighted. */
const RECENT_MS = 2500;
/** The minimum interval between updates. The first update after a quiet period is immediate. */
const PAUSE_MS = 400;

export interface LiveState {
  /** Incremented when keys are created or deleted, which changes counts and positions. */
  readonly moved: number;
  /** Incremented when changes to visible rows may have been omitted. */
  readonly stale: number;
  /** Incremented for every batch of changes. */
  readonly generation: number;
  /** Incremented when the open key may have changed. */
  readonly opened: number;
  /** The latest change to each visible key. */
  readonly changes: readonly KeyChange[];
  /** The recently changed keys, in base64. */
  readonly recent: ReadonlySet<string>;
  /** The number of changes since the watch began, including those outside the visible range. */
  readonly count: number;
  readonly error: CallError | undefined;
}

export interface LiveFolder extends LiveState {
  /** Reports the visible ranges. The member sends individual changes only for those. */
  readonly show: (shown: Shown) => void;
}

const QUIET: LiveState = { moved: 0, stale: 0, generation: 0, opened: 0, changes: [], recent: new Set(), count: 0, error: undefined };

/** Changes that have not been rendered yet. */
class PendingChanges {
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
    let pending = new PendingChanges();
    let [timer, renderedAt] = [0, 0];
    const flush = (): void => {
      timer = 0;
      if (document.hidden) {
        later(RECENT_MS);
        return;
      }
      const now = Date.now();
      renderedAt = now;
      for (const [key, until] of recent) if (until < now) recent.delete(key);
      const { count, places, rows, opened, changes } = pending;
      pending = new PendingChanges();
      setState((last) => ({
        ...last,
        moved: last.moved + (places ? 1 : 0),
        stale: last.stale + (rows ? 1 : 0),
        generation: last.generation + (count > 0 || places ? 1 : 0),
        opened: last.opened + (opened ? 1 : 0),
        changes: [...changes.values()],
        recent: new Set(recent.keys()),
        count: last.count + count,
      }));
      if (recent.size > 0) later(RECENT_MS);
    };
    const later = (ms: number): void => {
      if (timer === 0) timer = window.setTimeout(flush, ms);
    };
    const soon = (): void => {
      clearTimeout(timer);
      timer = 0;
      later(Math.max(0, renderedAt + PAUSE_MS - Date.now()));
    };
    /** Invalidates everything after a reconnect, since any change may have been missed. */
    const missed = (): void => {
      pending.places = true;
      pending.opened = true;
      soon();
    };
    /** True until the first changes arrive. The page's data may predate the start of the watch. */
    let isNew = true;
    const watch = live.watch(prefix, {
      watching: () => {
        isNew = true;
      },
      changes: ({ count, moves, changes, cut }) => {
        pending.count += count;
        pending.places ||= moves > 0 || (cut && isNew);
        pending.rows ||= cut;
        pending.opened ||= cut;
        isNew = false;
        const until = Date.now() + RECENT_MS;
        for (const change of changes) {
          recent.set(change.key, until);
          pending.changes.set(change.key, change);
          if (change.key === openKey.current) pending.opened = true;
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
    // Some proxies do not forward WebSockets. The polled revision then signals changes.
    let polled = about.peek()?.revision;
    const stopPolling = about.subscribe((member) => {
      if (polled !== undefined && member?.revision !== polled && !socket.isOpen) missed();
      polled = member?.revision;
    });
    return () => {
      stopPolling();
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
