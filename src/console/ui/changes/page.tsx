/**
 * The Changes page: changes under a prefix grouped by revision, newest first, or a comparison of
 * two revisions.
 */

import { useEffect, useState } from "preact/hooks";
import { count, moment } from "../bytes/amounts.ts";
import { type ByteText, fromBase64, shown, toBase64, typed } from "../bytes/byte-text.ts";
import type { ChangeGroup } from "../contract.ts";
import { about, memberNow } from "../member/about.ts";
import { useFullPage } from "../member/full-pages.ts";
import { useResponse } from "../member/polling.ts";
import { go, past, route } from "../member/route.ts";
import { useCursors } from "../parts/cursor-paging.tsx";
import { Size } from "../parts/error-message.tsx";
import { HistoryEnd } from "../parts/history-end.tsx";
import { KeyName } from "../parts/key-name.tsx";
import { ListState } from "../parts/list-state.tsx";
import { useOwnPrefix } from "../parts/own-folders.tsx";
import { texts } from "../texts.ts";
import { ChangeView } from "./change-view.tsx";
import { Comparison } from "./comparison.tsx";

const SHOWN = 100;

export function ChangesPage() {
  const { key, view } = route.value;
  const { prefix, wanted, chooser } = useOwnPrefix();
  // The timeline uses the prefix of the address, so a restricted user's folder must be in it.
  const isImplied = prefix !== route.value.prefix;
  useEffect(() => {
    if (isImplied) go({ prefix }, { replace: true });
  }, [isImplied, prefix]);
  const at = past.value;
  const cursors = useCursors(`${at} ${prefix}`);
  const { from } = cursors.page;
  const request = {
    prefix: toBase64(prefix),
    limit: SHOWN,
    ...(at === undefined ? {} : { upTo: at }),
    ...(from === undefined ? {} : { from }),
  };
  const changes = useFullPage("changes", request, { wanted, changed: at === undefined && from === undefined ? about.value?.revision : 0 });
  const writes = useResponse("writes", {}, { changed: about.value?.revision });
  const authors = new Map(writes.value?.writes.map((write) => [write.succeeded ? write.revision : undefined, write.user ?? write.address]));
  const groups = changes.value?.groups ?? [];
  const isComparing = view === "compare";
  const isOpen = key !== undefined && view !== undefined && /^\d{1,19}$/.test(view);
  return (
    <div class={isOpen || isComparing ? "two-panels opened" : "two-panels"}>
      <section class="panel" aria-label={texts.changesBelow(prefix)}>
        <div class="tools">
          <PrefixField prefix={prefix} />
          <button
            type="button"
            aria-pressed={isComparing}
            onClick={() => go({ view: isComparing ? undefined : "compare", key: undefined, span: undefined })}
          >
            {texts.compareRevisions}
          </button>
        </div>
        {chooser}
        {wanted && <ListState of={changes} count={groups.length} empty={from === undefined && texts.noChanges} />}
        <ol class="groups">
          {groups.map((group) => (
            <Group
              key={group.revision}
              group={group}
              author={authors.get(group.revision)}
              prefix={prefix}
              chosen={isOpen ? `${view} ${key}` : ""}
            />
          ))}
        </ol>
        {(groups.length > 0 || from !== undefined) && <HistoryEnd cursors={cursors} response={changes.value} />}
      </section>
      <div class="panel detail">
        {isComparing ? (
          wanted && about.value !== undefined && <Comparison key={toBase64(prefix)} prefix={prefix} status={about.value} />
        ) : isOpen ? (
          <ChangeView key={`${view} ${key}`} bytes={key} revision={view} />
        ) : (
          <p class="muted">{texts.chooseAChange}</p>
        )}
      </div>
    </div>
  );
}

export function PrefixField({ prefix }: { readonly prefix: ByteText }) {
  const [text, setText] = useState<string | undefined>(undefined);
  return (
    <form
      class="prefix-field"
      onSubmit={(event) => {
        event.preventDefault();
        if (text !== undefined) go({ prefix: typed(text), key: undefined, view: undefined });
        setText(undefined);
      }}
    >
      <label>
        {texts.prefix}
        <input
          value={text ?? shown(prefix)}
          placeholder={texts.everything}
          spellcheck={false}
          onInput={(event) => setText(event.currentTarget.value)}
        />
      </label>
    </form>
  );
}

interface GroupProps {
  readonly group: ChangeGroup;
  /** The author, which is known only for writes made through this member's console. */
  readonly author: string | undefined;
  readonly prefix: ByteText;
  readonly chosen: string;
}

function Group({ group, author, prefix, chosen }: GroupProps) {
  const [all, setAll] = useState(false);
  const shownNow = all ? group.changes : group.changes.slice(0, 8);
  return (
    <li>
      <div class="when">
        <span class="number">{count(group.revision)}</span>
        <span class="muted">{group.time === undefined ? "" : moment(group.time, memberNow.value)}</span>
      </div>
      <ul>
        {shownNow.map((change) => {
          const key = fromBase64(change.key);
          const isNew = change.type === "put" && change.version === "1";
          return (
            <li key={change.key}>
              <button
                type="button"
                class="row"
                aria-current={chosen === `${change.modRevision} ${key}` ? "true" : undefined}
                onClick={() => go({ key, view: change.modRevision })}
              >
                <span class={change.type === "delete" ? "removed" : isNew ? "added" : "muted"}>
                  {change.type === "delete" ? texts.wasDeleted : isNew ? texts.wasCreated : texts.wasChanged}
                </span>
                <span class="name">
                  <KeyName bytes={key} below={prefix} />
                </span>
                <span class="number muted">
                  {change.previousSize !== undefined && <Size bytes={change.previousSize} />}
                  {change.previousSize !== undefined && change.type === "put" && " → "}
                  {change.type === "put" && <Size bytes={change.size} />}
                </span>
              </button>
            </li>
          );
        })}
        {author !== undefined && <li class="muted author">{texts.writtenHereBy(author)}</li>}
        {group.count > shownNow.length && (
          <li>
            <button type="button" class="link" disabled={all} onClick={() => setAll(true)}>
              {texts.moreInIt(group.count - shownNow.length)}
            </button>
          </li>
        )}
      </ul>
    </li>
  );
}
