/**
 * The text in a restored store that names its timeline (src/storage/formats.md,
 * `Ms/restored-from`).
 */
import type { LogIndex, Revision } from "../../../base/ids.ts";

export interface RestoredFrom {
  readonly timeline: string;
  /** The timeline's newest revision at the time of a manual restore. */
  readonly endedAt?: Revision | undefined;
  /** Its newest log index at that time, if the restore left nothing out. */
  readonly wholeUpTo?: LogIndex | undefined;
  /** `backup restore --replace`. */
  readonly mustReplace?: boolean | undefined;
  /** With that flag: the `endsDigest` of the backup at that time. 0.10.0 has stored none. */
  readonly ends?: string | undefined;
}

const REPLACE = "replace";

export function restoredFromText({ timeline, endedAt, wholeUpTo, mustReplace, ends }: RestoredFrom): string {
  const replacement = mustReplace === true ? [REPLACE, ends ?? []].flat() : [];
  return [timeline, endedAt ?? "-", wholeUpTo ?? "-", ...replacement].join(" ");
}

/** Only the first word is always present. */
export function parseRestoredFrom(text: string): RestoredFrom {
  const [timeline = "", ...words] = text.split(" ");
  const [endedAt, wholeUpTo] = words.map((word) => (word === "-" ? undefined : Number(word)));
  return { timeline, endedAt, wholeUpTo, mustReplace: words[2] === REPLACE, ends: words[3] };
}
