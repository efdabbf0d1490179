/**
 * Text that is being edited. A text area turns every CR and CRLF into LF, so the draft keeps each
 * line's own ending beside the text.
 */
export interface Draft {
  /** As the text area has it. */
  readonly text: string;
  /** What each LF of `text` stands for. */
  readonly endings: readonly string[];
}

const ENDING = /\r\n?|\n/g;

export function draftOf(text: string): Draft {
  return { text: text.replace(ENDING, "\n"), endings: text.match(ENDING) ?? [] };
}

export function textOf({ text, endings }: Draft): string {
  let line = 0;
  return text.replace(/\n/g, () => endings[line++] as string);
}

/** The lengths of the common start and the common end, which do not overlap. The end has priority. */
export function commonEdges(a: string, b: string, endMax = Number.POSITIVE_INFINITY): readonly [number, number] {
  const shorter = Math.min(a.length, b.length);
  let [start, end] = [0, 0];
  while (end < Math.min(shorter, endMax) && a[a.length - 1 - end] === b[b.length - 1 - end]) end += 1;
  while (start < shorter - end && a[start] === b[start]) start += 1;
  return [start, end];
}

/**
 * Applies one input. `caret` is the position after it, which shows which of several adjacent line
 * endings was touched. A new line gets the ending of the line that it splits.
 */
export function edited({ text: old, endings }: Draft, text: string, caret: number): Draft {
  const [start, end] = commonEdges(old, text, text.length - caret);
  const lines = (part: string): number => part.split("\n").length - 1;
  const first = lines(old.slice(0, start));
  const [removed, added] = [lines(old.slice(start, old.length - end)), lines(text.slice(start, text.length - end))];
  if (removed === added) return { text, endings };
  const inserted = new Array<string>(added).fill(endings[first] ?? endings.at(-1) ?? "\n");
  return { text, endings: [...endings.slice(0, first), ...inserted, ...endings.slice(first + removed)] };
}
