/**
 * The search dialog. It accepts a key, a substring of a key or value, a revision, a lease ID or a
 * page name.
 */
import { useId, useState } from "preact/hooks";
import { count } from "../bytes/amounts.ts";
import { type ByteText, toBase64 } from "../bytes/byte-text.ts";
import { useOwnRanges } from "../keys/own-ranges.ts";
import { about } from "../member/about.ts";
import { PAGES, type Route } from "../member/address.ts";
import { go, hasTimeline, route } from "../member/route.ts";
import { Dialog } from "../parts/dialog.tsx";
import { KeyName, KeyParts } from "../parts/key-name.tsx";
import { ListState } from "../parts/list-state.tsx";
import { texts } from "../texts.ts";
import { useSearch } from "./use-search.ts";

interface Choice {
  readonly id: string;
  readonly kind: string;
  readonly name: ByteText;
  readonly change: Partial<Route>;
}

export function SearchDialog({ close }: { readonly close: () => void }) {
  const [text, setText] = useState("");
  const [active, setActive] = useState(0);
  const id = useId();
  const [inValues, setInValues] = useState(false);
  const own = useOwnRanges();
  const { value: found, error } = useSearch(text, inValues, own);
  const exact = found?.exact;
  const hits = found?.keys.map((key) => keyChoice(texts.key, key)) ?? [];
  const choices = [
    ...direct(text),
    ...(exact === undefined ? [] : [keyChoice(texts.exactly, exact)]),
    ...hits.filter(({ name }) => name !== exact),
    ...(found?.deleted === undefined ? [] : [keyChoice(texts.wasDeleted, found.deleted)]),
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
        {/* biome-ignore lint/a11y/noNoninteractiveElementToInteractiveRole: no native element. */}
        <ul role="listbox" id={id} aria-label={texts.found}>
          {choices.map((choice, at) => (
            // biome-ignore lint/a11y/useKeyWithClickEvents: the parent handles the keyboard.
            // biome-ignore lint/a11y/useFocusableInteractive: the input keeps the focus.
            // biome-ignore lint/a11y/noNoninteractiveElementToInteractiveRole: no native element.
            <li role="option" key={choice.id} id={`${id}-${at}`} aria-selected={at === chosen} onClick={() => take(choice)}>
              <span class="name">
                <KeyName bytes={choice.name} />
                <KeyParts bytes={choice.name} />
              </span>
              <span class="muted">{choice.kind}</span>
            </li>
          ))}
        </ul>
        {(found ?? error) !== undefined && (
          <ListState
            of={{ value: found, error, at: 0 }}
            count={hits.length}
            partial={found?.state === "stopped" && texts.searchStopped}
            restricted={own !== "all" && found?.state !== "running"}
          />
        )}
        <div class="tools">
          <button type="button" aria-pressed={inValues} onClick={() => setInValues(!inValues)}>
            {texts.inValues(route.value.prefix)}
          </button>
          {found !== undefined && (
            <p class="muted" role="status">
              {texts.searched(count(found.keys.length), count(found.looked), found.state !== "running")}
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
