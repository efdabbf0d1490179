/** A line diff of two values. The diff library is loaded on first use. */
import { useEffect, useState } from "preact/hooks";
import { asMsgpack } from "../bytes/as-msgpack.ts";
import { type ByteText, toText } from "../bytes/byte-text.ts";
import { commonEdges } from "../bytes/draft.ts";
import { indented } from "../bytes/json-layout.ts";
import { hexLines } from "../bytes/values.ts";
import { asYaml } from "../kubernetes/as-yaml.ts";
import { texts } from "../texts.ts";

const CONTEXT = 3;
/** Longer differences are truncated, because diffing is slow when everything differs. */
const COMPARED_MAX = 256 * 1024;
const LINES_MAX = 2000;
/** What is kept of the common start and end of long values. A multiple of a hex dump's line. */
const MARGIN = 256;
/** The decoder shortens large MessagePack values, which could hide a difference. */
const MSGPACK_MAX = 8 * 1024;

interface Line {
  readonly sign: "+" | "−" | " " | "…";
  readonly text: string;
}

interface Compared {
  readonly lines: readonly Line[];
  readonly isCut: boolean;
}

interface DifferenceProps {
  readonly before: ByteText;
  readonly after: ByteText;
}

export function Difference({ before, after }: DifferenceProps) {
  const [compared, setCompared] = useState<Compared | undefined>(undefined);
  useEffect(() => {
    let current = true;
    void compare(before, after).then((found) => current && setCompared(found));
    return () => {
      current = false;
    };
  }, [before, after]);
  if (before === after) return <p class="muted">{texts.noDifference}</p>;
  if (compared === undefined) return <p class="muted">{texts.comparing}</p>;
  const { lines, isCut } = compared;
  const [added, removed] = ["+", "−"].map((sign) => lines.filter((line) => line.sign === sign).length);
  return (
    <figure class="difference">
      <figcaption class="muted">{texts.differs(added as number, removed as number)}</figcaption>
      <pre>
        {lines.slice(0, LINES_MAX).map((line, at) => (
          <span key={at} class={{ "+": "added", "−": "removed", " ": "", "…": "muted" }[line.sign]}>
            {line.sign} {line.text}
            {"\n"}
          </span>
        ))}
      </pre>
      {(isCut || lines.length > LINES_MAX) && <p class="muted">{texts.comparedInPart}</p>}
    </figure>
  );
}

async function compare(before: ByteText, after: ByteText): Promise<Compared> {
  const [{ diffLines }, decoded] = await Promise.all([import("./diff-lines.ts"), decode(before, after)]);
  const { from, to, isCut } = readable(...decoded);
  const [wideFrom, wideTo] = [from && indented(from), to && indented(to)];
  // Indenting must not hide a change of the layout.
  const parts = wideFrom === undefined || wideTo === undefined || wideFrom === wideTo ? diffLines(from, to) : diffLines(wideFrom, wideTo);
  const all = parts.flatMap(({ value, added, removed }, at) => {
    const lines = value.replace(/\n$/, "").split("\n");
    if (added || removed) return lines.map((text): Line => ({ sign: added ? "+" : "−", text: text.replaceAll("\r", "␍") }));
    const [first, last] = [at === 0 ? 0 : CONTEXT, at === parts.length - 1 ? 0 : CONTEXT];
    const plain = lines.map((text): Line => ({ sign: " ", text }));
    if (lines.length <= first + last + 1) return plain;
    const hidden: Line = { sign: "…", text: texts.sameLines(lines.length - first - last) };
    return [...plain.slice(0, first), hidden, ...(last === 0 ? [] : plain.slice(-last))];
  });
  return { lines: all, isCut };
}

/** Decodes Kubernetes objects and MessagePack, unless that would hide the difference. */
async function decode(before: ByteText, after: ByteText): Promise<readonly [ByteText, ByteText]> {
  const one = async (bytes: ByteText): Promise<ByteText> =>
    (await asYaml(bytes)) || (bytes.length <= MSGPACK_MAX && toText(bytes) === undefined && (await asMsgpack(bytes))) || bytes;
  const [from, to] = await Promise.all([one(before), one(after)]);
  return from === to || toText(from) === undefined || toText(to) === undefined ? [before, after] : [from, to];
}

/** Text if both values are valid UTF-8, or else hex dumps. Of long values, the part that differs. */
function readable(before: ByteText, after: ByteText): { from: string; to: string; isCut: boolean } {
  const [textBefore, textAfter] = [toText(before), toText(after)];
  const isText = textBefore !== undefined && textAfter !== undefined;
  const [a, b] = isText ? [textBefore, textAfter] : [before, after];
  const [start, end] = Math.max(a.length, b.length) > COMPARED_MAX ? commonEdges(a, b) : [0, 0];
  const [skipped, dropped] = [Math.max(0, start - (start % MARGIN) - MARGIN), Math.max(0, end - MARGIN)];
  const partOf = (whole: string): string => {
    const part = whole.slice(skipped, Math.min(whole.length - dropped, skipped + COMPARED_MAX));
    return isText ? part : hexLines(part, skipped);
  };
  return { from: partOf(a), to: partOf(b), isCut: Math.max(a.length, b.length) - dropped - skipped > COMPARED_MAX };
}
