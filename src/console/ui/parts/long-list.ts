/**
 * Virtual scrolling for lists of any length.
 *
 * Browsers limit an element's height to some tens of millions of pixels. For taller lists, the
 * scrollbar maps proportionally to row positions. Wheel events are then handled here, so that one
 * notch scrolls as far as in a short list.
 */
import type { RefObject } from "preact";
import { useCallback, useLayoutEffect, useRef, useState } from "preact/hooks";

export const HEIGHT_MAX = 8_000_000;
const MORE_ROWS = 4;

export interface LongList {
  readonly first: number;
  readonly last: number;
  /** The height of the scrolled content in pixels. */
  readonly height: number;
  /** The pixel offset of row `first`. */
  readonly top: number;
  /** The number of rows that fit in the viewport. */
  readonly fits: number;
  /** Scrolls just enough to make the row visible. */
  readonly show: (row: number) => void;
}

export function useLongList(box: RefObject<HTMLElement | null>, count: number, rowHeight: number, headHeight = 0): LongList {
  /** The fractional row position at the top of the viewport. */
  const [place, setPlace] = useState(0);
  const [boxHeight, setBoxHeight] = useState(600);
  /** The last scroll offset set by this hook. The scroll event that it causes is ignored. */
  const own = useRef(-1);
  const full = count * rowHeight + headHeight;
  const height = Math.min(full, HEIGHT_MAX);
  const isScaled = full > HEIGHT_MAX;
  const visible = Math.max(1, boxHeight - headHeight);
  const lastPlace = Math.max(0, count - visible / rowHeight);
  const way = Math.max(1, height - boxHeight);

  const moveTo = useCallback(
    (next: number) => {
      const element = box.current;
      if (element === null) return;
      const bounded = Math.min(Math.max(0, next), lastPlace);
      element.scrollTop = isScaled ? (bounded / Math.max(lastPlace, 1)) * way : bounded * rowHeight;
      own.current = element.scrollTop;
      setPlace(bounded);
    },
    [box, lastPlace, isScaled, way, rowHeight],
  );

  useLayoutEffect(() => {
    const element = box.current;
    if (element === null) return undefined;
    const scrolled = (): void => {
      if (Math.abs(element.scrollTop - own.current) < 1) return;
      own.current = -1;
      setPlace(isScaled ? (element.scrollTop / way) * lastPlace : element.scrollTop / rowHeight);
    };
    const resized = new ResizeObserver(() => setBoxHeight(element.clientHeight));
    resized.observe(element);
    element.addEventListener("scroll", scrolled, { passive: true });
    return () => {
      resized.disconnect();
      element.removeEventListener("scroll", scrolled);
    };
  }, [box, isScaled, way, lastPlace, rowHeight]);

  useLayoutEffect(() => {
    const element = box.current;
    if (element === null || !isScaled) return undefined;
    const onWheel = (event: WheelEvent): void => {
      if (event.ctrlKey || event.deltaY === 0) return;
      event.preventDefault();
      const pixels = event.deltaY * [1, rowHeight, boxHeight][event.deltaMode]!;
      moveTo(place + pixels / rowHeight);
    };
    element.addEventListener("wheel", onWheel, { passive: false });
    return () => element.removeEventListener("wheel", onWheel);
  }, [box, isScaled, place, moveTo, rowHeight, boxHeight]);

  const fits = Math.max(1, Math.floor(visible / rowHeight));
  const bounded = Math.min(place, lastPlace);
  const first = Math.max(0, Math.floor(bounded) - MORE_ROWS);
  const last = Math.min(count - 1, Math.ceil(bounded + visible / rowHeight) + MORE_ROWS);
  const scrollTop = isScaled ? (bounded / Math.max(lastPlace, 1)) * way : bounded * rowHeight;
  const show = useCallback(
    (row: number) => {
      if (row < place) moveTo(row);
      else if (row > place + fits - 1) moveTo(row - fits + 1);
    },
    [place, fits, moveTo],
  );
  return { first, last, height, top: scrollTop - (bounded - first) * rowHeight, fits, show };
}
