/** Previous and Next for a list whose responses have a cursor. */
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { texts } from "../texts.ts";

export interface Cursors {
  /** Spread this into the request. */
  readonly page: { readonly from?: string };
  /** The cursors of the visited pages. Undefined until the user has moved. */
  readonly visited: readonly string[] | undefined;
  readonly visit: (cursors: readonly string[] | undefined) => void;
}

/** Returns to the first page when `list`, which identifies the list, changes. */
export function useCursors(list = ""): Cursors {
  const [state, setState] = useState<{ readonly list: string; readonly visited?: readonly string[] | undefined }>({ list });
  const visited = state.list === list ? state.visited : undefined;
  const from = visited?.at(-1);
  return { page: from === undefined ? {} : { from }, visited, visit: (cursors) => setState({ list, visited: cursors }) };
}

interface PagingProps {
  readonly cursors: Cursors;
  readonly next: string | undefined;
  readonly children?: ComponentChildren;
}

/** Once the user has moved, the buttons stay rendered, so they keep the keyboard focus. */
export function Paging({ cursors: { visited, visit }, next, children }: PagingProps) {
  if (visited === undefined && next === undefined) return null;
  return (
    <p class="muted">
      <button type="button" aria-disabled={!visited?.length} onClick={() => visit(visited?.slice(0, -1))}>
        {texts.previous}
      </button>{" "}
      <button type="button" aria-disabled={next === undefined} onClick={() => next !== undefined && visit([...(visited ?? []), next])}>
        {texts.next}
      </button>{" "}
      {children}
    </p>
  );
}
