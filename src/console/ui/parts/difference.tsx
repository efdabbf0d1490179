/** A line diff of two values. The diff library is loaded on first use. */
import { useEffect, useState } from "preact/hooks";
import { type ByteText, toText } from "../bytes/byte-text.ts";
import { indented } from "../bytes/json-layout.ts";
import { hexLines } from "../bytes/values.ts";
import { asYaml } from "../kubernetes/as-yaml.ts";
import { texts } from "../texts.ts";

const CONTEXT = 3;
/** Longer values are truncated, because diffing is slow when everything differs. */
const COMPARED_MAX = 256 * 1024;
const LINES_MAX = 2000;

interface Line {
  readonly sign: "+" | "−" | " " | "…";
  readonly text: string;
}

interface DifferenceProps {
  readonly before: ByteText;
  readonly after: ByteText;
}

export function Difference({ before, after }: DifferenceProps) {
  const [lines, setLines] = useState<readonly Line[] | undefined>(undefined);
  useEffect(() => {
    let current = true;
    void compare(before, after).then((found) => current && setLines(found));
    return () => {
      current = false;
    };
  }, [before, after]);
  if (before === after) return <p class="muted">{texts.noDifference}</p>;
  if (lines === undefined) return <p class="muted">{texts.comparing}</p>;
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
      {(before.length > COMPARED_MAX || after.length > COMPARED_MAX || lines.length > LINES_MAX) && (
        <p class="muted">{texts.comparedInPart}</p>
      )}
    </figure>
  );
}

async function compare(before: ByteText, after: ByteText): Promise<Line[]> {
  const { diffLines } = await import("diff");
  const [old, changed] = await Promise.all([before, after].map(async (bytes) => (await asYaml(bytes)) || bytes));
  const [from, to] = [readable(old as ByteText, changed as ByteText), readable(changed as ByteText, old as ByteText)];
  const [wideFrom, wideTo] = [indented(from) ?? from, indented(to) ?? to];
  // Indenting must not hide a change that affects only whitespace.
  const parts = wideFrom === wideTo ? diffLines(from, to) : diffLines(wideFrom, wideTo);
  return parts.flatMap(({ value, added, removed }, at) => {
    const lines = value.replace(/\n$/, "").split("\n");
    if (added || removed) return lines.map((text): Line => ({ sign: added ? "+" : "−", text }));
    const [first, last] = [at === 0 ? 0 : CONTEXT, at === parts.length - 1 ? 0 : CONTEXT];
    const plain = lines.map((text): Line => ({ sign: " ", text }));
    if (lines.length <= first + last + 1) return plain;
    const hidden: Line = { sign: "…", text: texts.sameLines(lines.length - first - last) };
    return [...plain.slice(0, first), hidden, ...(last === 0 ? [] : plain.slice(-last))];
  });
}

/** Returns text if both values are valid UTF-8, and a hex dump otherwise. */
function readable(bytes: ByteText, other: ByteText): string {
  const cut = bytes.slice(0, COMPARED_MAX);
  return (toText(other.slice(0, COMPARED_MAX)) === undefined ? undefined : toText(cut)) ?? hexLines(cut);
}
