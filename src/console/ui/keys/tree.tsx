/**
 * The folder tree, with exact key counts. The key space is flat: a folder is a prefix that ends
 * with the separator.
 */
import { signal } from "@preact/signals";
import { useEffect, useState } from "preact/hooks";
import { count } from "../bytes/amounts.ts";
import { type ByteText, fromBase64, toBase64 } from "../bytes/byte-text.ts";
import type { Folder, TreeResponse } from "../contract.ts";
import { useFullPage } from "../member/full-pages.ts";
import { type Fresh, useResponse } from "../member/polling.ts";
import { topFolders } from "../member/prefetch.ts";
import { go, past, route } from "../member/route.ts";
import { SEPARATOR } from "../member/stored.ts";
import { ErrorMessage } from "../parts/error-message.tsx";
import { KeyName, KeyParts } from "../parts/key-name.tsx";
import { texts } from "../texts.ts";

export const SEPARATORS = ["/", ":", ".", ""] as const;
/** "" disables folders. */
export const separator = signal(localStorage.getItem(SEPARATOR) ?? "/");

export function separateBy(text: string): void {
  localStorage.setItem(SEPARATOR, text);
  separator.value = text;
  unfolded.value = new Map();
}

/**
 * Folders that were explicitly expanded or collapsed. Others expand automatically if they are the
 * only entry at their level.
 */
const unfolded = signal<ReadonlyMap<ByteText, boolean>>(new Map());

function unfold(prefix: ByteText, open: boolean): void {
  unfolded.value = new Map(unfolded.value).set(prefix, open);
}

interface FolderTreeProps {
  /** Incremented when the counts may have changed. */
  readonly generation: number;
  /** The top level, for a user who can read all keys. */
  readonly top: Fresh<TreeResponse>;
  /** The readable prefixes of a restricted user. */
  readonly starts: readonly ByteText[] | undefined;
}

/** Fetches the top-level folders. */
export function useTopFolders(generation: number, wanted: boolean): Fresh<TreeResponse> {
  const at = past.value;
  return useFullPage(
    "tree",
    { ...topFolders(separator.value), ...(at === undefined ? {} : { revision: at }) },
    { changed: generation, wanted },
  );
}

export function FolderTree({ generation, top, starts }: FolderTreeProps) {
  return (
    // biome-ignore lint/a11y/noNoninteractiveElementToInteractiveRole: no native element.
    <ul role="tree" aria-label={texts.folders} class="tree" onKeyDown={pressed}>
      {starts === undefined ? (
        <Root generation={generation} top={top} />
      ) : (
        starts.map((prefix) => <Start key={toBase64(prefix)} prefix={prefix} generation={generation} />)
      )}
    </ul>
  );
}

function Root({ generation, top }: { readonly generation: number; readonly top: Fresh<TreeResponse> }) {
  const isChosen = route.value.prefix === "";
  return (
    // biome-ignore lint/a11y/useKeyWithClickEvents: the parent handles the keyboard.
    <li
      role="treeitem"
      aria-level={1}
      aria-selected={isChosen}
      aria-expanded={true}
      tabIndex={0}
      data-prefix=""
      onClick={(event) => choose(event, "")}
    >
      <div class="item">
        <span class="fold" aria-hidden="true" />
        <span class="name">{texts.everything}</span>
        <span class="number">{top.value === undefined ? "" : count(top.value.count)}</span>
      </div>
      <ErrorMessage error={top.error} at={top.at} />
      {separator.value !== "" && top.value !== undefined && <Folders response={top.value} prefix="" level={2} generation={generation} />}
    </li>
  );
}

function Start({ prefix, generation }: { readonly prefix: ByteText; readonly generation: number }) {
  const { value } = useResponse("tree", treeOf(prefix, 1), { changed: generation });
  return <Item folder={{ prefix: toBase64(prefix), count: value?.count }} parent="" level={1} generation={generation} />;
}

function treeOf(prefix: ByteText, limit = 200, from?: string) {
  return {
    prefix: toBase64(prefix),
    separator: toBase64(separator.value || "/"),
    limit,
    ...(past.value === undefined ? {} : { revision: past.value }),
    ...(from === undefined ? {} : { from }),
  };
}

interface BranchProps {
  readonly prefix: ByteText;
  readonly level: number;
  readonly generation: number;
  readonly from?: string | undefined;
}

function Branch({ prefix, level, generation, from }: BranchProps) {
  const { value, error } = useFullPage("tree", treeOf(prefix, 200, from), { changed: generation });
  if (value === undefined) return error === undefined ? null : <ErrorMessage error={error} />;
  return <Folders response={value} prefix={prefix} level={level} generation={generation} from={from} />;
}

function Folders({ response: value, prefix, level, generation, from }: BranchProps & { readonly response: TreeResponse }) {
  const [more, setMore] = useState(false);
  const only = value.folders.length === 1 && from === undefined && value.next === undefined ? value.folders[0] : undefined;
  const onlyPrefix = only !== undefined && only.count === value.count ? fromBase64(only.prefix) : undefined;
  useEffect(() => {
    if (onlyPrefix !== undefined && !unfolded.peek().has(onlyPrefix)) unfold(onlyPrefix, true);
  }, [onlyPrefix]);
  if (value.folders.length === 0 && value.next === undefined) return null;
  const rest = value.next !== undefined && (
    <button
      type="button"
      class="quiet"
      onClick={(event) => {
        // Otherwise the click would also select and collapse the parent folder.
        event.stopPropagation();
        setMore(true);
      }}
    >
      {texts.moreFolders}
    </button>
  );
  const items = value.folders.map((folder) => (
    <Item key={folder.prefix} folder={folder} parent={prefix} level={level} generation={generation} />
  ));
  const next = more && value.next !== undefined ? <Branch prefix={prefix} level={level} generation={generation} from={value.next} /> : rest;
  // biome-ignore lint/a11y/useSemanticElements: no native element.
  return from === undefined ? <ul role="group">{[...items, next]}</ul> : [...items, next];
}

interface ItemProps {
  /** The count is undefined until it is known. */
  readonly folder: Pick<Folder, "prefix"> & { readonly count: number | undefined };
  readonly parent: ByteText;
  readonly level: number;
  readonly generation: number;
}

function Item({ folder, parent, level, generation }: ItemProps) {
  const prefix = fromBase64(folder.prefix);
  const chosen = route.value.prefix;
  const isOpen = unfolded.value.get(prefix) ?? (chosen.startsWith(prefix) && chosen !== prefix);
  return (
    // biome-ignore lint/a11y/useKeyWithClickEvents: the parent handles the keyboard.
    <li
      role="treeitem"
      aria-level={level}
      aria-selected={chosen === prefix}
      aria-expanded={isOpen}
      tabIndex={chosen === prefix ? 0 : -1}
      data-prefix={folder.prefix}
      onClick={(event) => choose(event, prefix)}
    >
      <div class="item" style={{ paddingInlineStart: `${(level - 1) * 0.9}rem` }}>
        <span
          class={isOpen ? "fold open" : "fold"}
          aria-hidden="true"
          onClick={(event) => {
            event.stopPropagation();
            unfold(prefix, !isOpen);
          }}
        />
        <span class="name">
          <KeyName bytes={prefix} below={parent} />
          {/(?:\$|#[^/]+)\/$/.test(prefix) && <KeyParts bytes={prefix} below={parent} />}
        </span>
        <span class="number">{folder.count !== undefined && count(folder.count)}</span>
      </div>
      {isOpen && <Branch prefix={prefix} level={level + 1} generation={generation} />}
    </li>
  );
}

function choose(event: Event, prefix: ByteText): void {
  event.stopPropagation();
  if (prefix !== "" && route.peek().prefix === prefix) unfold(prefix, !(unfolded.peek().get(prefix) ?? false));
  go({ prefix, key: undefined, view: undefined });
}

/**
 * Standard tree navigation: up and down move, right expands or enters, left collapses or leaves.
 */
function pressed(event: KeyboardEvent): void {
  if (event.ctrlKey || event.metaKey || event.altKey) return;
  const root = event.currentTarget as HTMLElement;
  const items = [...root.querySelectorAll<HTMLElement>("[role=treeitem]")];
  const item = (event.target as HTMLElement).closest<HTMLElement>("[role=treeitem]");
  if (item === null) return;
  const at = items.indexOf(item);
  const prefix = fromBase64(item.dataset.prefix ?? "");
  const isOpen = item.getAttribute("aria-expanded") === "true";
  const parent = item.parentElement?.closest<HTMLElement>("[role=treeitem]");
  const focus = (next: HTMLElement | null | undefined): void => next?.focus();
  const moves: Record<string, () => void> = {
    ArrowDown: () => focus(items[at + 1]),
    ArrowUp: () => focus(items[at - 1]),
    Home: () => focus(items[0]),
    End: () => focus(items.at(-1)),
    ArrowRight: () => (isOpen ? focus(item.querySelector<HTMLElement>("[role=treeitem]")) : unfold(prefix, true)),
    ArrowLeft: () => (isOpen && prefix !== "" ? unfold(prefix, false) : focus(parent)),
    Enter: () => go({ prefix, key: undefined, view: undefined }),
    " ": () => go({ prefix, key: undefined, view: undefined }),
  };
  const move = moves[event.key];
  if (move === undefined || (event.target as HTMLElement).tagName === "BUTTON") return;
  event.preventDefault();
  move();
}
