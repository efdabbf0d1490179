/**
 * The search dialog. It accepts a key, a substring of a key or value, a revision, a lease ID or a
 * page name. The member searches keys in the whole store, and values in the open folder only.
 */
import { useEffect, useId, useState } from "preact/hooks";
import { count } from "../bytes/amounts.ts";
import { type ByteText, fromBase64, toBase64, typed } from "../bytes/byte-text.ts";
import { about } from "../member/about.ts";
import { PAGES, type Route } from "../member/address.ts";
import { type CallError, call } from "../member/calls.ts";
import { go, hasTimeline, past, route } from "../member/route.ts";
import { readKey } from "../member/writes.ts";
import { Dialog } from "../parts/dialog.tsx";
import { ErrorMessage } from "../parts/error-message.tsx";
import { KeyName } from "../parts/key-name.tsx";
import { texts } from "../texts.ts";

/** The debounce delay for typing. */
const PAUSE_MS = 180;
const HITS_MAX = 200;

interface Choice {
  readonly id: string;
  readonly kind: string;
  readonly name: ByteText;
  readonly change: Partial<Route>;
}

interface Found {
  readonly keys: readonly string[];
  readonly looked: number;
  readonly count: number;
  readonly isOver: boolean;
}

export function SearchDialog({ close }: { readonly close: () => void }) {
  const [text, setText] = useState("");
  const [active, setActive] = useState(0);
  const id = useId();
  const [inValues, setInValues] = useState(false);
  const { found, exact, error } = useSearch(text, inValues);
  const hits = found?.keys.map((key) => keyChoice(texts.key, fromBase64(key))) ?? [];
  const choices = [
    ...direct(text),
    ...(exact === undefined ? [] : [keyChoice(texts.exactly, exact)]),
    ...hits.filter(({ name }) => name !== exact),
  ];
  const chosen = Math.min(active, choices.length - 1);
  const take = (choice: Choice | undefined): void => {
    if (choice === undefined) return;
    close();
    go(choice.change);
  };
  const pressed = (event: KeyboardEvent): void => {
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (step === undefined) return;
    event.preventDefault();
    const next = Math.min(Math.max(0, chosen + step), choices.length - 1);
    setActive(next);
    document.getElementById(`${id}-${next}`)?.scrollIntoView({ block: "nearest" });
  };
  return (
    <Dialog title={texts.jumpTo} close={close} wide>
      <form
        class="jump-form"
        onSubmit={(event) => {
          event.preventDefault();
          take(choices[chosen]);
        }}
      >
        <input
          role="combobox"
          aria-expanded={choices.length > 0}
          aria-controls={id}
          aria-activedescendant={choices.length === 0 ? undefined : `${id}-${chosen}`}
          aria-label={texts.jumpTo}
          placeholder={texts.jumpHint}
          value={text}
          autofocus
          spellcheck={false}
          autocomplete="off"
          onKeyDown={pressed}
          onInput={(event) => {
            setText(event.currentTarget.value);
            setActive(0);
          }}
        />
        <ErrorMessage error={error} />
        {/* biome-ignore lint/a11y/noNoninteractiveElementToInteractiveRole: no native element. */}
        <ul role="listbox" id={id} aria-label={texts.found}>
          {choices.map((choice, at) => (
            // biome-ignore lint/a11y/useKeyWithClickEvents: the parent handles the keyboard.
            // biome-ignore lint/a11y/useFocusableInteractive: the input keeps the focus.
            // biome-ignore lint/a11y/noNoninteractiveElementToInteractiveRole: no native element.
            <li role="option" key={choice.id} id={`${id}-${at}`} aria-selected={at === chosen} onClick={() => take(choice)}>
              <span class="name">
                <KeyName bytes={choice.name} />
              </span>
              <span class="muted">{choice.kind}</span>
            </li>
          ))}
        </ul>
        <div class="tools">
          <button type="button" aria-pressed={inValues} onClick={() => setInValues(!inValues)}>
            {texts.inValues(route.value.prefix)}
          </button>
          {found !== undefined && (
            <p class="muted" role="status">
              {texts.searched(count(found.keys.length), count(found.looked), found.isOver)}
            </p>
          )}
        </div>
      </form>
    </Dialog>
  );
}

function keyChoice(kind: string, key: ByteText): Choice {
  return {
    id: `key ${toBase64(key)}`,
    kind,
    name: key,
    change: { page: "keys", key, view: undefined, ...(key.startsWith(route.peek().prefix) ? {} : { prefix: "" }) },
  };
}

/** Returns the choices that need no request: pages, a revision and a lease ID. */
function direct(text: string): Choice[] {
  const word = text.trim().toLowerCase();
  const pages = word === "" ? PAGES : PAGES.filter((page) => texts.pages[page].toLowerCase().startsWith(word));
  const choices = pages.map(
    (page): Choice => ({ id: page, kind: texts.page, name: texts.pages[page], change: { page, view: undefined, key: undefined } }),
  );
  const newest = BigInt(about.peek()?.revision ?? 0);
  if (/^\d{1,19}$/.test(word) && BigInt(word) > 0n && BigInt(word) < newest) {
    choices.push({
      id: "revision",
      kind: texts.browseAtRevision,
      name: word,
      change: { at: word, ...(!hasTimeline.value && { page: "keys", prefix: "", view: undefined }) },
    });
  }
  if (/^[0-9a-f]{9,16}$/.test(word)) {
    const lease = BigInt.asIntN(64, BigInt(`0x${word}`));
    choices.push({ id: "lease", kind: texts.lease, name: word, change: { page: "locks", view: String(lease), key: undefined } });
  }
  return choices;
}

/** Fetches pages of matches until there are no more, there are enough, or the input changes. */
function useSearch(
  text: string,
  inValues: boolean,
): { found: Found | undefined; exact: ByteText | undefined; error: CallError | undefined } {
  const [state, setState] = useState<{ text: string; inValues: boolean; found?: Found; exact?: ByteText; error?: CallError }>({
    text: "",
    inValues,
  });
  useEffect(() => {
    const ended = new AbortController();
    const sought = typed(text);
    // Value searches, and users other than root, are limited to the open folder.
    const below = inValues || about.peek()?.auth.isRoot === false ? { prefix: toBase64(route.peek().prefix) } : {};
    const revision = past.peek() === undefined ? {} : { revision: past.peek() as string };
    const search = async (): Promise<void> => {
      const exact = await readKeyQuietly(sought, past.peek(), ended.signal);
      const keys: string[] = [];
      let from: string | undefined;
      do {
        const request = {
          text: toBase64(sought),
          ignoreCase: text === text.toLowerCase(),
          inValues,
          limit: HITS_MAX,
          ...revision,
          ...below,
          ...(from === undefined ? {} : { from }),
        };
        const response = await call("search", request, ended.signal);
        keys.push(...response.keys);
        from = response.next;
        const isOver = from === undefined || keys.length >= HITS_MAX;
        setState({
          text,
          inValues,
          found: { keys: [...keys], looked: response.looked, count: response.count, isOver },
          ...(exact === undefined ? {} : { exact }),
        });
      } while (from !== undefined && keys.length < HITS_MAX);
    };
    const timer =
      text === ""
        ? 0
        : setTimeout(
            () => void search().catch((error: CallError) => ended.signal.aborted || setState({ text, inValues, error })),
            PAUSE_MS,
          );
    return () => {
      clearTimeout(timer);
      ended.abort();
    };
  }, [text, inValues]);
  return state.text === text && state.inValues === inValues && text !== ""
    ? { found: state.found, exact: state.exact, error: state.error }
    : { found: undefined, exact: undefined, error: undefined };
}

/** Ignores errors, so a key that the user cannot read is simply not found. */
async function readKeyQuietly(key: ByteText, at: string | undefined, signal: AbortSignal): Promise<ByteText | undefined> {
  try {
    return (await readKey(key, at, signal))?.key;
  } catch (error) {
    if (signal.aborted) throw error;
    return undefined;
  }
}
