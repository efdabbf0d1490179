/** Searches keys in all that the user can read, or values in the open folder. */
import { useEffect, useState } from "preact/hooks";
import { type ByteText, fromBase64, toBase64, typed } from "../bytes/byte-text.ts";
import { asPart } from "../bytes/key-parts.ts";
import type { OwnRanges } from "../keys/own-ranges.ts";
import { type CallError, call } from "../member/calls.ts";
import { allBelow, may, oneKey } from "../member/permissions.ts";
import { past, route } from "../member/route.ts";
import { readKey } from "../member/writes.ts";

/** The debounce delay for typing. */
const PAUSE_MS = 180;
const HITS_MAX = 200;

interface Found {
  /** The key that equals the text, if it exists. */
  readonly exact: ByteText | undefined;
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
        for await (const value of search(text, inValues, own, ended.signal)) setState({ input, value });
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

/** The prefixes to search. None lies within another. */
function scopeOf(inValues: boolean, own: OwnRanges | "all"): readonly ByteText[] {
  const { prefix } = route.peek();
  const open = may("READ", allBelow(prefix)) ? [prefix] : [];
  if (inValues && open.length > 0) return open;
  const all = own === "all" ? [""] : [...new Set([...open, ...own.folders])];
  return all.filter((folder) => !all.some((other) => other !== folder && folder.startsWith(other)));
}

async function* search(text: string, inValues: boolean, own: OwnRanges | "all", signal: AbortSignal): AsyncGenerator<Found> {
  const sought = typed(text);
  const at = past.peek();
  const ignoreCase = text === text.toLowerCase();
  const forms = [...new Set(inValues ? [sought] : [sought, asPart(sought)])];
  const exact = may("READ", oneKey(sought)) ? (await readKey(sought, at, signal))?.key : undefined;
  const keys = new Set<ByteText>();
  let looked = 0;
  const found = (state: Found["state"]): Found => ({ exact, keys: [...keys], looked, state });
  for (const key of own === "all" || inValues ? [] : own.keys) {
    if ((ignoreCase ? key.toLowerCase() : key).includes(sought) && (await readKey(key, at, signal)) !== undefined) keys.add(key);
  }
  for (const prefix of scopeOf(inValues, own)) {
    const before = looked;
    for (const form of forms) {
      const request = {
        text: toBase64(form),
        prefix: toBase64(prefix),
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
  yield found("complete");
}
