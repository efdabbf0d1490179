/** The text in a restored store that names its timeline (docs/internals/formats.md, `Ms/restored-from`). */
import type { LogIndex, Revision } from "../../../base/ids.ts";

export interface RestoredFrom {
  readonly timeline: string;
  /** The timeline's newest revision at the time of a manual restore. */
  readonly endedAt?: Revision | undefined;
  /** Its newest log index at that time, if the restore left nothing out. */
  readonly wholeUpTo?: LogIndex | undefined;
  /** `backup restore --replace`. */
  readonly mustReplace?: boolean | undefined;
}

const REPLACE = "replace";

export function restoredFromText({ timeline, endedAt, wholeUpTo, mustReplace }: RestoredFrom): string {
  return [timeline, endedAt ?? "-", wholeUpTo ?? "-", ...(mustReplace === true ? [REPLACE] : [])].join(" ");
}

/** Only the first word is always present. */
export function parseRestoredFrom(text: string): RestoredFrom {
  const [timeline = "", ...words] = text.split(" ");
  const [endedAt, wholeUpTo] = words.map((word) => (word === "-" ? undefined : Number(word)));
  return { timeline, endedAt, wholeUpTo, mustReplace: words[2] === REPLACE };
}
