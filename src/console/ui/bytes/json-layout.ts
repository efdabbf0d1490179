/**
 * Spreads one-line JSON over lines for editing and diffs, and joins it again. Only the whitespace
 * between tokens changes.
 */
import { jsonProblem, prettyJson } from "./values.ts";

/** Longer values stay as they are, because indenting multiplies their size. */
const CHARACTERS_MAX = 256 * 1024;

/** Undefined unless `text` is a JSON object or array on one line, which `onOneLine` can restore. */
export function indented(text: string): string | undefined {
  if (text.length > CHARACTERS_MAX || !/^\s*[[{]/.test(text) || text.trim().includes("\n") || jsonProblem(text) !== undefined)
    return undefined;
  const spread = prettyJson(text)
    .map((token) => token.text)
    .join("");
  return onOneLine(spread, text) === text ? spread : undefined;
}

/** Puts `text` on one line, in the style of `model`. */
export function onOneLine(text: string, model: string): string {
  // Python writes a space after each comma and colon.
  const space = joined(model, "") !== model.trim() && joined(model, " ") === model.trim() ? " " : "";
  return (jsonProblem(text) === undefined ? joined : joinedLines)(text, space) + model.slice(model.trimEnd().length);
}

/** Invalid JSON has no reliable tokens, so this removes only what `indented` adds to a line. */
function joinedLines(text: string, space: string): string {
  return text.replace(/^( *"(?:[^"\\\n]|\\.)*":) /gm, `$1${space}`).replace(/(,?)\n */g, (_, comma) => comma && comma + space);
}

function joined(text: string, space: string): string {
  return prettyJson(text)
    .map(({ text: piece, kind }) => (kind === "mark" ? piece.trim().replace(/[,:]/, `$&${space}`) : piece))
    .join("");
}
