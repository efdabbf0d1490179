/** The text in a restored store that names its timeline (docs/internals/formats.md, `Ms/restored-from`). */
import type { LogIndex, Revision } from "../../../base/ids.ts";

export interface RestoredFrom {
  readonly timeline: string;
  /** The timeline's newest revision at the time of a manual restore. */
  readonly endedAt?: Revision | undefined;
  /** Its newest log index at that time, if the restore left nothing out. */
  readonly wholeUpTo?: LogIndex | undefined;
}

export function restoredFromText({ timeline, endedAt, wholeUpTo }: RestoredFrom): string {
  return [timeline, endedAt ?? "-", wholeUpTo ?? "-"].join(" ");
}

/** Release 0.4.0 wrote one or two words. */
export function parseRestoredFrom(text: string): RestoredFrom {
  const [timeline = "", ...words] = text.split(" ");
  const [endedAt, wholeUpTo] = words.map((word) => (word === "-" ? undefined : Number(word)));
  return { timeline, endedAt, wholeUpTo };
}
