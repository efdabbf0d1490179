/**
 * Text that is being edited. A text area turns every CR and CRLF into LF, so the draft keeps each
 * line's own ending beside the text.
 */
export interface Draft {
  /** As the text area has it. */
  readonly text: string;
  /** What each LF of `text` stands for. */
  readonly endings: readonly string[];
  /** The ending of a new line that has no neighbor. */
  readonly usual: string;
  /** The states that undo and redo can return to, nearest first. The browser restores only text. */
  readonly earlier: readonly State[];
  readonly later: readonly State[];
}

interface State {
  /** A copy of a large text for each key press would take too much memory. */
  readonly hash: number;
  readonly endings: readonly string[];
}

const STATES_MAX = 10_000;

const ENDING = /\r\n?|\n/g;

export function draftOf(text: string): Draft {
  const endings = text.match(ENDING) ?? [];
  return { text: text.replace(ENDING, "\n"), endings, usual: endings[0] ?? "\n", earlier: [], later: [] };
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

/** FNV-1a. */
function hashOf(text: string): number {
  let hash = 0x811c9dc5;
  for (let at = 0; at < text.length; at++) hash = Math.imul(hash ^ text.charCodeAt(at), 0x01000193);
  return hash;
}

/** Applies one input event. `caret` is the position after it. */
export function edited(draft: Draft, text: string, caret: number, inputType = ""): Draft {
  const present = { hash: hashOf(draft.text), endings: draft.endings };
  if (inputType.startsWith("history")) {
    const [from, to] = inputType === "historyUndo" ? (["earlier", "later"] as const) : (["later", "earlier"] as const);
    const [states, sought] = [draft[from], hashOf(text)];
    // One undo can revert several inputs.
    const at = states.findIndex(({ hash }) => hash === sought);
    const passed = [...states.slice(0, at).reverse(), present, ...draft[to]];
    const found = states[at];
    if (found !== undefined) return { ...draft, text, endings: found.endings, [from]: states.slice(at + 1), [to]: passed };
  }
  return {
    ...draft,
    text,
    endings: endingsAfter(draft, text, caret),
    earlier: [present, ...draft.earlier.slice(0, STATES_MAX)],
    later: [],
  };
}

/**
 * The caret shows which of several adjacent line endings was touched. A new line gets the ending of
 * the line that it splits.
 */
function endingsAfter({ text: old, endings, usual }: Draft, text: string, caret: number): readonly string[] {
  const [start, end] = commonEdges(old, text, text.length - caret);
  const lines = (part: string): number => part.split("\n").length - 1;
  const first = lines(old.slice(0, start));
  const [removed, added] = [lines(old.slice(start, old.length - end)), lines(text.slice(start, text.length - end))];
  if (removed === added) return endings;
  const inserted = new Array<string>(added).fill(endings[first] ?? endings.at(-1) ?? usual);
  return [...endings.slice(0, first), ...inserted, ...endings.slice(first + removed)];
}
