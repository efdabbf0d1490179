/** The end of a page of history: the paging buttons, and on the last page where the history begins. */
import type { Next } from "../contract.ts";
import { texts } from "../texts.ts";
import type { Cursors } from "./cursor-paging.tsx";

interface HistoryEndProps {
  readonly cursors: Cursors;
  readonly response: { readonly next?: Next; readonly compactRevision: string } | undefined;
}

export function HistoryEnd({ cursors: { visited = [], visit }, response }: HistoryEndProps) {
  const next = response?.next;
  return (
    <p class="muted end">
      {visited.length > 0 && (
        <button type="button" onClick={() => visit(visited.slice(0, -1))}>
          {texts.newer}
        </button>
      )}{" "}
      {next === undefined ? (
        response !== undefined && texts.historyBegins(response.compactRevision)
      ) : (
        <button type="button" onClick={() => visit([...visited, next])}>
          {texts.older}
        </button>
      )}
    </p>
  );
}
