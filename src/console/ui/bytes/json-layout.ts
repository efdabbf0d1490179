/**
 * Spreads one-line JSON over lines for editing and diffs, and joins it again. Only the whitespace
 * between tokens changes.
 */
import { jsonProblem, prettyJson } from "./values.ts";

/** Longer values stay as they are, because indenting multiplies their size. */
const CHARACTERS_MAX = 256 * 1024;

/** Undefined unless `text` is a JSON object or array on one line. */
export function indented(text: string): string | undefined {
  if (text.length > CHARACTERS_MAX || !/^\s*[[{]/.test(text) || text.trim().includes("\n") || jsonProblem(text) !== undefined)
    return undefined;
  return prettyJson(text)
    .map((token) => token.text)
    .join("");
}

/** Puts `text` on one line, in the style of `model`. Invalid JSON is returned unchanged. */
export function onOneLine(text: string, model: string): string {
  if (jsonProblem(text) !== undefined) return text;
  // Python writes a space after each comma and colon.
  const space = joined(model, "") !== model.trim() && joined(model, " ") === model.trim() ? " " : "";
  return joined(text, space) + model.slice(model.trimEnd().length);
}

function joined(text: string, space: string): string {
  return prettyJson(text)
    .map(({ text: piece, kind }) => (kind === "mark" ? piece.trim().replace(/[,:]/, `$&${space}`) : piece))
    .join("");
}
