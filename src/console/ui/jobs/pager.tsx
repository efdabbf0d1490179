/** Moves through the jobs of one state, a page at a time. */
import type { ComponentChildren } from "preact";
import { useEffect } from "preact/hooks";
import type { JobListName } from "../contract.ts";
import { texts } from "./texts.ts";

export const PER_PAGE = 20;

interface PagerProps {
  readonly state: JobListName;
  /** The position of the page's first job. */
  readonly rank: number;
  readonly total: number;
  readonly move: (rank: number) => void;
  /** Actions for all jobs. */
  readonly children: ComponentChildren;
}

export function Pager({ state, rank, total, move, children }: PagerProps) {
  const last = Math.max(0, Math.ceil(total / PER_PAGE) - 1) * PER_PAGE;
  // The queue can drain while the user is on a late page.
  useEffect(() => {
    if (rank > last) move(last);
  }, [rank, last]);
  if (total === 0) return <p class="muted">{texts.emptyList(texts.jobLists[state])}</p>;
  const steps = [
    [texts.first, 0],
    [texts.previous, Math.max(0, rank - PER_PAGE)],
    [texts.next, Math.min(last, rank + PER_PAGE)],
    [texts.last, last],
  ] as const;
  return (
    <div class="tools">
      <span class="muted">{texts.jobRange(rank + 1, Math.min(total, rank + PER_PAGE), total, texts.jobOrder[state])}</span>
      {last > 0 && (
        <fieldset class="choice" aria-label={texts.pagesName}>
          {steps.map(([name, to]) => (
            <button key={name} type="button" aria-disabled={to === rank} onClick={() => move(to)}>
              {name}
            </button>
          ))}
        </fieldset>
      )}
      <span class="at-end">{children}</span>
    </div>
  );
}
