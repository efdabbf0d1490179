/** Searches keys in all that the user can read, or values in the open folder. */
import { useEffect, useState } from "preact/hooks";
import { type ByteText, fromBase64, fromText, toBase64, toText, typed } from "../bytes/byte-text.ts";
import { asPart } from "../bytes/key-parts.ts";
import type { OwnRanges } from "../keys/own-ranges.ts";
import { type CallError, call } from "../member/calls.ts";
import { allBelow, END, type KeyRange, may, oneKey, readableRanges } from "../member/permissions.ts";
import { past, route } from "../member/route.ts";
import { readKey } from "../member/writes.ts";

/** The debounce delay for typing. */
const PAUSE_MS = 180;
const HITS_MAX = 200;

interface Found {
  /** The key that equals the text, if it exists. */
  readonly exact: ByteText | undefined;
  /** The key that equals the text, if it is deleted and still has a history. */
  readonly deleted?: ByteText;
  readonly keys: readonly ByteText[];
  readonly looked: number;
  /** "stopped" means that there were enough matches before all keys were searched. */
  readonly state: "running" | "stopped" | "complete";
}

interface Search {
  readonly value?: Found;
  readonly error?: CallError;
}

/** Fetches pages of matches until there are no more, there are enough, or the input changes. */
export function useSearch(text: string, inValues: boolean, own: OwnRanges | "all" | undefined): Search {
  const input = JSON.stringify([text, inValues, own]);
  const [state, setState] = useState<Search & { readonly input: string }>({ input });
  useEffect(() => {
    if (text === "" || own === undefined) return undefined;
    const ended = new AbortController();
    const run = async (): Promise<void> => {
      try {
        for await (const value of search(text, inValues, ended.signal)) setState({ input, value });
      } catch (error) {
        if (!ended.signal.aborted) setState({ input, error: error as CallError });
      }
    };
    const timer = setTimeout(run, PAUSE_MS);
    return () => {
      clearTimeout(timer);
      ended.abort();
    };
  }, [input]);
  return state.input === input ? state : {};
}

function scopeOf(inValues: boolean): readonly KeyRange[] {
  const open = allBelow(route.peek().prefix);
  return inValues && may("READ", open) ? [open] : readableRanges();
}

function lowerCase(bytes: ByteText): ByteText {
  const text = toText(bytes);
  return text === undefined ? bytes : fromText(text.toLowerCase());
}

/**
 * The text within a JSON string. Python and PHP escape all but ASCII, and .NET does it in capitals.
 */
function inJson(text: string): ByteText[] {
  const quoted = JSON.stringify(text).slice(1, -1);
  const code = (unit: string): string => unit.charCodeAt(0).toString(16).padStart(4, "0");
  const escaped = (digits: typeof code): string => quoted.replace(/[^ -~]/g, (unit) => `\\u${digits(unit)}`);
  return [fromText(quoted), escaped(code), escaped((unit) => code(unit).toUpperCase())];
}

async function* search(text: string, inValues: boolean, signal: AbortSignal): AsyncGenerator<Found> {
  const sought = typed(text);
  const at = past.peek();
  const ignoreCase = text === text.toLowerCase();
  // A backslash may begin an escape or be literal.
  const literal = fromText(text);
  const forms = [...new Set([sought, literal, ...(inValues ? inJson(text) : [asPart(sought)])])];
  const mayRead = may("READ", oneKey(sought));
  const exact = mayRead ? (await readKey(sought, at, signal))?.key : undefined;
  const keys = new Set<ByteText>();
  let looked = 0;
  const found = (state: Found["state"]): Found => ({ exact, keys: [...keys], looked, state });
  for (const [start, end] of scopeOf(inValues)) {
    // A role can have many single keys. Those whose name cannot match need no call.
    const name = ignoreCase ? start.replace(/[A-Z]|[\x80-\xff]+/g, lowerCase) : start;
    if (!inValues && end === `${start}\0` && !forms.some((form) => name.includes(form))) continue;
    const before = looked;
    for (const form of forms) {
      const request = {
        text: toBase64(form),
        start: toBase64(start),
        ...(end === END ? {} : { end: toBase64(end) }),
        ignoreCase,
        inValues,
        ...(at === undefined ? {} : { revision: at }),
      };
      let from: string | undefined;
      do {
        if (keys.size >= HITS_MAX) return yield found("stopped");
        const response = await call("search", { ...request, limit: HITS_MAX - keys.size, ...(from === undefined ? {} : { from }) }, signal);
        for (const key of response.keys) keys.add(fromBase64(key));
        looked = Math.max(looked, before + response.looked);
        from = response.next;
        yield found("running");
      } while (from !== undefined);
    }
  }
  const isAbsentNow = mayRead && exact === undefined && at === undefined;
  const history = isAbsentNow ? await call("history", { key: toBase64(sought), limit: 1 }, signal) : undefined;
  yield { ...found("complete"), ...(history?.changes[0]?.type === "delete" && { deleted: sought }) };
}
