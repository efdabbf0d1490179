/**
 * Selects the revision that Keys and Changes show: the current one or any that is not compacted. A
 * histogram shows how many changes happened when.
 */
import { useEffect, useState } from "preact/hooks";
import { count, moment } from "../bytes/amounts.ts";
import { toBase64 } from "../bytes/byte-text.ts";
import { about, memberNow } from "../member/about.ts";
import { useResponse } from "../member/polling.ts";
import { go, past, route } from "../member/route.ts";
import { ErrorMessage } from "../parts/error-message.tsx";
import { texts } from "../texts.ts";
import { useSteps } from "./time-steps.ts";

const BARS = 160;
/** The debounce delay between moving the slider and updating the page. */
const PAUSE_MS = 80;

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
      {show && <Slider at={at} time={time ?? undefined} keepOpen={() => setOpen(true)} />}
    </>
  );
}

interface SliderProps {
  readonly at: string | undefined;
  readonly time: number | undefined;
  /** Otherwise a slider that a link has opened would close when the user moves it to the present. */
  readonly keepOpen: () => void;
}

function Slider({ at, time, keepOpen }: SliderProps) {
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
  const finishMove = (): void => {
    if (moving === undefined) return;
    go({ at: moving >= newest ? undefined : String(moving) }, { replace: true });
    setMoving(undefined);
  };
  useEffect(() => {
    if (moving === undefined) return undefined;
    const timer = setTimeout(finishMove, PAUSE_MS);
    return () => clearTimeout(timer);
  }, [moving, newest]);
  const { step, cancel, error } = useSteps();
  const pressed = (event: KeyboardEvent): void => {
    // At either end, these keys do not move the slider, so nothing else would cancel the steps.
    if (event.key === "Home" || event.key === "End") cancel();
    const forward = { ArrowRight: true, ArrowUp: true, ArrowLeft: false, ArrowDown: false }[event.key];
    if (forward === undefined) return;
    event.preventDefault();
    finishMove();
    step(forward, event.repeat);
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
          onFocus={keepOpen}
          onKeyDown={pressed}
          onInput={(event) => setMoving(Number(event.currentTarget.value))}
        />
      </div>
      <output>{words}</output>
      <ErrorMessage error={error} />
    </div>
  );
}
