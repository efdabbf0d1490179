/**
 * Translates the stack frames of holdfast's bundles to source files and lines. Node's own support
 * decodes a whole source map into objects, which a member with 128 MiB cannot afford.
 */
import { utf8Text } from "../bytes/bytes.ts";
import { installedFile } from "./installed.ts";

interface SourceMap {
  readonly sources: readonly string[];
  readonly mappings: string;
}

const FRAME = /\bdist[\\/]((?:cli|member)[\\/][\w-]+\.c?js):(\d+):(\d+)(?=\)?$)/gm;
const DIGITS = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
const TRANSLATED_MAX = 1000;

/** An error that repeats does not read the maps again. */
const translated = new Map<string, string>();

/** Never throws. Frames without a readable source map stay unchanged. */
export function sourceStack(stack: string): string {
  const maps: Record<string, SourceMap | undefined> = {};
  return stack.replace(FRAME, (frame, file: string, line: string, column: string) => {
    if (!translated.has(frame) && translated.size < TRANSLATED_MAX) {
      maps[file] ??= readMap(file);
      const map = maps[file];
      if (map !== undefined) translated.set(frame, locate(map, Number(line) - 1, Number(column) - 1));
    }
    return translated.get(frame) ?? frame;
  });
}

function readMap(file: string): SourceMap | undefined {
  try {
    const bytes = installedFile(`dist/${file}.map`);
    return bytes && (JSON.parse(utf8Text(bytes)) as SourceMap);
  } catch {
    return undefined; // The reported error may itself be a lack of file descriptors.
  }
}

/** Sums the deltas of all segments up to a zero-based position (ECMA-426). */
function locate({ sources, mappings }: SourceMap, line: number, column: number): string {
  // Generated column, source index, source line, source column, name index.
  const sums: [number, number, number, number, number] = [0, 0, 0, 0, 0];
  let [atLine, field, value, shift] = [0, 0, 0, 0];
  for (let at = 0; at < mappings.length && atLine <= line; at += 1) {
    const char = mappings.charAt(at);
    if (char === ";") {
      atLine += 1;
      sums[0] = 0;
    }
    if (char === ";" || char === ",") {
      field = 0;
      continue;
    }
    const digit = DIGITS.indexOf(char);
    value |= (digit & 31) << shift;
    shift += 5;
    if (digit >= 32) continue;
    sums[field] = (sums[field] ?? 0) + (value & 1 ? -(value >> 1) : value >> 1);
    if (atLine === line && sums[0] > column) break;
    field += 1;
    value = 0;
    shift = 0;
  }
  return `${sources[sums[1]]?.replaceAll("../", "")}:${sums[2] + 1}:${sums[3] + 1}`;
}
