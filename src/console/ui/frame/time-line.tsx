/**
 * Selects the revision that all pages show: the current one or any that is not compacted. A
 * histogram shows how many changes happened when.
 */
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { count, moment } from "../bytes/amounts.ts";
import { toBase64 } from "../bytes/byte-text.ts";
import { about, memberNow } from "../member/about.ts";
import { call } from "../member/calls.ts";
import { fullPage } from "../member/full-pages.ts";
import { useResponse } from "../member/polling.ts";
import { go, past, route } from "../member/route.ts";
import { texts } from "../texts.ts";

const BARS = 160;
/** The debounce delay between moving the slider and updating the page. */
const PAUSE_MS = 80;
const QUEUED_STEPS_MAX = 32;

export function TimeLine() {
  const [isOpen, setOpen] = useState(past.value !== undefined);
  const at = past.value;
  const times = useResponse("times", { revisions: [at ?? "1"] }, { wanted: at !== undefined });
  const time = times.value?.times[0];
  const show = isOpen || at !== undefined;
  return (
    <>
      <button
        type="button"
        class="clock"
        aria-expanded={show}
        title={texts.timeTravel}
        onClick={() => {
          setOpen(!show);
          if (at !== undefined) go({ at: undefined });
        }}
      >
        <svg viewBox="0 0 16 16" width="14" height="14" aria-hidden="true">
          <circle cx="8" cy="8" r="6.2" fill="none" stroke="currentColor" stroke-width="1.5" />
          <path d="M8 4.5V8l2.4 1.6" fill="none" stroke="currentColor" stroke-width="1.5" />
        </svg>{" "}
        {at === undefined ? texts.now : texts.backToNow}
      </button>
      {show && <Slider at={at} time={time ?? undefined} />}
    </>
  );
}

function Slider({ at, time }: { readonly at: string | undefined; readonly time: number | undefined }) {
  const { prefix } = route.value;
  const newest = Number(about.value?.revision ?? 1);
  const oldest = Math.max(1, Number(about.value?.compactRevision ?? 1));
  const activity = useResponse(
    "activity",
    { prefix: toBase64(prefix), bars: BARS },
    { changed: at === undefined ? Math.floor(newest / 50) : 0 },
  );
  const value = Number(at ?? newest);
  const [moving, setMoving] = useState<number | undefined>(undefined);
  useEffect(() => {
    if (moving === undefined) return undefined;
    const timer = setTimeout(() => {
      go({ at: moving >= newest ? undefined : String(moving) }, { replace: true });
      setMoving(undefined);
    }, PAUSE_MS);
    return () => clearTimeout(timer);
  }, [moving, newest]);
  const step = useSteps();
  const pressed = (event: KeyboardEvent): void => {
    const forward = { ArrowRight: true, ArrowUp: true, ArrowLeft: false, ArrowDown: false }[event.key];
    if (forward === undefined) return;
    event.preventDefault();
    void step(forward, event.repeat);
  };
  const bars = activity.value?.bars ?? [];
  const highest = Math.max(1, ...bars);
  const shown = moving ?? value;
  const words =
    at === undefined && moving === undefined
      ? texts.now
      : texts.asOf(count(shown), time === undefined || moving !== undefined ? undefined : moment(time, memberNow.value));
  return (
    <div class="slider">
      <span class="muted">{count(oldest)}</span>
      <div class="range">
        <svg viewBox={`0 0 ${BARS} 20`} preserveAspectRatio="none" aria-hidden="true">
          {bars.map((bar, place) => {
            const high = bar === 0 ? 0 : 2 + (Math.log1p(bar) / Math.log1p(highest)) * 18;
            return <rect key={place} x={(place * BARS) / bars.length} y={20 - high} width={(BARS / bars.length) * 0.8} height={high} />;
          })}
        </svg>
        <input
          type="range"
          min={oldest}
          max={newest}
          value={shown}
          aria-label={texts.timeTravel}
          aria-valuetext={words}
          onKeyDown={pressed}
          onInput={(event) => setMoving(Number(event.currentTarget.value))}
        />
      </div>
      <output>{words}</output>
    </div>
  );
}

/**
 * Takes the steps of the arrow keys in order, each from the result of the previous one. A held key
 * queues no steps, so the page stops when the key is released. Selecting another revision or
 * closing the slider cancels the steps.
 */
function useSteps(): (forward: boolean, isHeld: boolean) => Promise<void> {
  const queue = useRef<boolean[]>([]).current;
  useLayoutEffect(() => () => queue.splice(0), [queue]);
  return async (forward, isHeld) => {
    if (queue.length >= (isHeld ? 1 : QUEUED_STEPS_MAX)) return;
    queue.push(forward);
    if (queue.length > 1) return;
    try {
      for (; queue.length > 0; queue.shift()) {
        const { at, prefix } = route.peek();
        const from = at ?? (queue[0] ? undefined : about.peek()?.revision);
        if (from === undefined) continue;
        const found = await (queue[0] ? nextChange : previousChange)(toBase64(prefix), Number(from));
        if (queue.length === 0 || past.peek() !== at) return;
        go({ at: found }, { replace: true });
      }
    } finally {
      queue.length = 0;
    }
  };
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
