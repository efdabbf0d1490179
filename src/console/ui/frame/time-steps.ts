/**
 * Moves the timeline to the previous or next change in the open folder. Steps are queued, because
 * each starts at the result of the previous one.
 */
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { toBase64 } from "../bytes/byte-text.ts";
import { about } from "../member/about.ts";
import { type CallError, call } from "../member/calls.ts";
import { fullPage } from "../member/full-pages.ts";
import { go, route } from "../member/route.ts";

const QUEUED_STEPS_MAX = 32;

interface Queue {
  /** Where the first step starts. If the user navigates elsewhere, the queue is canceled. */
  position: string;
  /** True for a step forward. */
  readonly steps: boolean[];
}

interface Steps {
  /** A held key queues no step, so that the page stops when the key is released. */
  readonly step: (forward: boolean, isHeld: boolean) => void;
  readonly cancel: () => void;
  /** Why the last step from this position failed. */
  readonly error: CallError | undefined;
}

/** Unmounting cancels the queued steps. */
export function useSteps(): Steps {
  const latest = useRef<Queue | undefined>(undefined);
  const [error, setError] = useState<CallError | undefined>(undefined);
  const cancel = (): void => {
    latest.current = undefined;
  };
  useLayoutEffect(() => cancel, []);
  useLayoutEffect(() => setError(undefined), [position()]);
  const isActive = (queue: Queue): boolean => queue === latest.current && queue.position === position();
  const run = async (queue: Queue): Promise<void> => {
    latest.current = queue;
    setError(undefined);
    try {
      for (; queue.steps.length > 0; queue.steps.shift()) {
        const at = await destination(queue.steps[0] === true);
        if (!isActive(queue)) return;
        go({ at }, { replace: true });
        queue.position = position();
      }
    } catch (reason) {
      if (isActive(queue)) setError(reason as CallError);
    } finally {
      if (queue === latest.current) cancel();
    }
  };
  const step = (forward: boolean, isHeld: boolean): void => {
    const queue = latest.current;
    if (queue === undefined || !isActive(queue)) void run({ position: position(), steps: [forward] });
    else if (!isHeld && queue.steps.length < QUEUED_STEPS_MAX) queue.steps.push(forward);
  };
  return { step, cancel, error };
}

function position(): string {
  const { page, prefix, at } = route.peek();
  return JSON.stringify([page, prefix, at]);
}

/** Undefined is the current revision. */
async function destination(forward: boolean): Promise<string | undefined> {
  const { prefix, at } = route.peek();
  const from = at ?? (forward ? undefined : about.peek()?.revision);
  return from === undefined ? undefined : (forward ? nextChange : previousChange)(toBase64(prefix), Number(from));
}

/** The last revision before `from` that changed a key under the prefix, or else the oldest one. */
async function previousChange(prefix: string, from: number): Promise<string> {
  const { groups, compactRevision } = await fullPage("changes", { prefix, upTo: String(from - 1), limit: 1 });
  return groups[0]?.revision ?? String(Math.max(1, Number(compactRevision)));
}

/** The first revision after `from` that changed a key under the prefix, unless it is current. */
async function nextChange(prefix: string, from: number): Promise<string | undefined> {
  // The page's status can be missing, or older than a revision in a link.
  const { groups, revision, compactRevision } = await fullPage("changes", { prefix, after: String(from), limit: 1 });
  if (groups[0] === undefined) return undefined;
  const found = await firstChange(prefix, Math.max(from, Number(compactRevision), 1), Number(groups[0].revision));
  return found >= Number(revision) ? undefined : String(found);
}

/** Changes are returned newest first. A growing window finds the first without reading them all. */
async function firstChange(prefix: string, from: number, last: number): Promise<number> {
  for (let width = 64; ; width *= 8) {
    const upTo = Math.min(last, from + width);
    const bars = await call("activity", { prefix, after: String(from), upTo: String(upTo), bars: Math.min(1000, upTo - from) });
    const place = bars.bars.findIndex((bar) => bar > 0);
    if (place >= 0) {
      if (bars.width === 1) return from + place + 1;
      const { groups } = await fullPage("changes", {
        prefix,
        after: String(from + place * bars.width),
        upTo: String(from + (place + 1) * bars.width),
        limit: 1000,
      });
      return Number(groups.at(-1)?.revision ?? last);
    }
    if (upTo >= last) return last;
  }
}
