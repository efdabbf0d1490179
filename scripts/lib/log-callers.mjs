/**
 * Finds the source location of each log message at build time. Messages are constant strings, so
 * the server needs no stack trace to log its caller.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";

const CALL = /(?<!#)\b(?:debug|info|warn|error|fatal)\(/g;
const NOTICE = /\bmessage:\s*"((?:[^"\\]|\\.)*)"/g;

/** Maps each message to its first location below `src`, such as `raft/log.ts:12`. */
export function logCallers(root, files) {
  const callers = {};
  for (const file of files) {
    const text = readFileSync(join(root, file), "utf8");
    const note = (message, at) => {
      const line = text.slice(0, at).split("\n").length;
      callers[message] ??= `${file.replace(/^src\//, "")}:${line}`;
    };
    for (const { index, 0: begin } of text.matchAll(CALL)) {
      for (const message of ownTexts(text, index + begin.length)) note(message, index);
    }
    for (const { index, 1: message } of text.matchAll(NOTICE)) note(JSON.parse(`"${message}"`), index);
  }
  return callers;
}

/** The double-quoted strings among a call's arguments, except in nested objects and calls. */
function ownTexts(text, from) {
  const found = [];
  let depth = 0;
  /** Whether the next string continues the previous one. */
  let joined = false;
  for (let at = from; at < text.length && depth >= 0; at += 1) {
    const char = text[at];
    if (char === '"' || char === "`") {
      let end = at + 1;
      while (text[end] !== char) end += text[end] === "\\" ? 2 : 1;
      const own = char === '"' && depth === 0 ? JSON.parse(text.slice(at, end + 1)) : undefined;
      if (own !== undefined && joined) found[found.length - 1] += own;
      else if (own !== undefined) found.push(own);
      at = end;
      joined = own !== undefined && /^\s*\+\s*"/.test(text.slice(end + 1));
    } else if ("({[".includes(char)) depth += 1;
    else if (")}]".includes(char)) depth -= 1;
  }
  return found;
}
