/** The detail view of a key: metadata, value and history. */
import { useEffect, useRef, useState } from "preact/hooks";
import { count, duration, moment } from "../bytes/amounts.ts";
import { asMsgpack } from "../bytes/as-msgpack.ts";
import { type ByteText, folderOf, fromBase64, toBase64 } from "../bytes/byte-text.ts";
import { recognise } from "../bytes/values.ts";
import type { KeyChange } from "../contract.ts";
import { memberNow } from "../member/about.ts";
import { callV3 } from "../member/calls.ts";
import { confirmed } from "../member/confirmation.ts";
import { useFullPage } from "../member/full-pages.ts";
import { oneKey } from "../member/permissions.ts";
import { useFresh } from "../member/polling.ts";
import { go, past, route } from "../member/route.ts";
import { readOnlyReason } from "../member/write-gate.ts";
import { belongsToIndex, done, readKey, type StoredKey } from "../member/writes.ts";
import { commands } from "../parts/commands.ts";
import { Copyable } from "../parts/copy.tsx";
import { isFocusLost } from "../parts/dialog.tsx";
import { ErrorMessage, Loading, Size } from "../parts/error-message.tsx";
import { KeyName, KeyParts } from "../parts/key-name.tsx";
import { useKeys } from "../parts/shortcuts.ts";
import { whenUnlocked } from "../parts/write-lock.tsx";
import { texts } from "../texts.ts";
import { DeleteKey } from "./delete-key.tsx";
import { Editor } from "./editor.tsx";
import { History, VERSIONS_SHOWN } from "./history.tsx";
import { ValueView } from "./value-view.tsx";

export function KeyView({ bytes, generation }: { readonly bytes: ByteText; readonly generation: number }) {
  const at = past.value;
  const readWithRole = async (signal: AbortSignal) => {
    const found = await readKey(bytes, at, signal);
    return { found, isOfIndex: found !== undefined && (await belongsToIndex(found)) };
  };
  const read = useFresh(`${toBase64(bytes)} ${at ?? ""}`, readWithRole, { changed: generation });
  const history = useFullPage("history", { key: toBase64(bytes), limit: VERSIONS_SHOWN }, { changed: generation });
  const [task, setTask] = useState<{ name: "edit" | "delete"; from: StoredKey } | undefined>(undefined);
  const found = read.value?.found;
  const last = history.value?.changes.find((change) => change.type === "put" && change.modRevision === found?.modRevision);
  const msgpack = useFresh(`${found?.modRevision}`, () => asMsgpack(found?.value ?? ""));
  const known = recognise(found?.value ?? "");
  const whyNotDelete = read.value?.isOfIndex ? texts.indexKey : readOnlyReason(oneKey(bytes));
  const whyNot = { edit: whyNotDelete ?? known.readOnlyReason, delete: whyNotDelete };
  const begin = (name: "edit" | "delete"): void => {
    if (found !== undefined && task === undefined && !known.isManaged && whyNot[name] === undefined)
      whenUnlocked(async () => (name === "delete" || (await isMeantAsText(found.value))) && setTask({ name, from: found }));
  };
  const reload = (): void => {
    read.reload();
    history.reload();
  };
  const close = (): void => go({ key: undefined, view: undefined });
  useKeys({ e: () => begin("edit"), Delete: () => begin("delete"), Escape: close });
  const article = useRef<HTMLElement>(null);
  // A write removes the control that had the focus.
  useEffect(() => {
    if (isFocusLost() && done.peek().at(-1)?.key === bytes) article.current?.focus({ preventScroll: true });
  }, [task, found === undefined]);

  return (
    <article ref={article} tabIndex={-1} class="key-view" aria-label={texts.keyNamed(bytes)}>
      <header>
        <h2>
          <span class="muted">
            <KeyName bytes={folderOf(bytes)} />
          </span>
          <KeyName bytes={bytes} below={folderOf(bytes)} />
          <KeyParts bytes={bytes} />
        </h2>
        <button type="button" class="quiet" aria-label={texts.closeKey} title={texts.closeKey} onClick={close}>
          ✕
        </button>
      </header>
      <ErrorMessage error={read.error} at={read.at} />
      {read.value === undefined && read.error === undefined && <Loading />}
      {read.value !== undefined && found === undefined && <Gone changes={history.value?.changes ?? []} />}
      {task?.name === "edit" ? (
        <Editor from={task.from} current={found} close={() => setTask(undefined)} saved={reload} />
      ) : (
        found !== undefined && (
          <>
            <Facts found={found} time={last?.time} />
            {read.value?.isOfIndex && <p class="muted">{texts.indexKey}</p>}
            <ValueView found={found} msgpack={msgpack.value}>
              {!known.isManaged &&
                (["edit", "delete"] as const).map((name) => (
                  <button key={name} type="button" disabled={whyNot[name] !== undefined} title={whyNot[name]} onClick={() => begin(name)}>
                    {texts[name]}
                  </button>
                ))}
            </ValueView>
          </>
        )
      )}
      {task?.name === "delete" && <DeleteKey from={task.from} close={() => setTask(undefined)} />}
      <History bytes={bytes} current={found} newest={history} reload={reload} />
      <details>
        <summary>{texts.asCommand}</summary>
        <Copyable text={commands.get(bytes, at)} />
        <Copyable text={commands.watch(bytes)} />
      </details>
    </article>
  );
}

/**
 * An edit as text would damage MessagePack, so the user decides what the bytes are. Every single
 * character is also MessagePack, and is too common for a dialog: the editor warns about those.
 */
async function isMeantAsText(value: ByteText): Promise<boolean> {
  // If the decoder fails to load, the value may be either.
  if (value.length === 1 || (await asMsgpack(value).catch(() => "")) === undefined) return true;
  return confirmed({ title: texts.mayBeMsgpack, paragraphs: [texts.msgpackEffect], verb: texts.editAsText, otherwise: texts.close });
}

function Facts({ found, time }: { readonly found: StoredKey; readonly time: number | undefined }) {
  return (
    <dl class="facts">
      <div>
        <dt>{texts.size}</dt>
        <dd>
          <Size bytes={found.value.length} />
        </dd>
      </div>
      <div>
        <dt>{texts.changed}</dt>
        <dd>
          {texts.atRevision(found.modRevision)}
          {time !== undefined && <span class="muted"> {moment(time, memberNow.value)}</span>}
        </dd>
      </div>
      <div>
        <dt>{texts.created}</dt>
        <dd>{texts.atRevision(found.createRevision)}</dd>
      </div>
      <div>
        <dt>{texts.version}</dt>
        <dd>{count(found.version)}</dd>
      </div>
      {found.lease !== "0" && <LeaseFact id={found.lease} />}
    </dl>
  );
}

/** Shows the lease's remaining TTL, counted down locally and refreshed periodically. */
function LeaseFact({ id }: { readonly id: string }) {
  const { value, at } = useFresh(id, (signal) => callV3<{ TTL?: string; grantedTTL?: string }>("lease/timetolive", { ID: id }, signal), {
    every: 10_000,
  });
  const left = Number(value?.TTL ?? 0) - Math.max(0, Math.floor((Date.now() - at) / 1000));
  return (
    <div>
      <dt>{texts.lease}</dt>
      <dd>
        <a href={`#/locks/?view=${id}`}>{BigInt(id).toString(16)}</a>{" "}
        {value !== undefined && memberNow.value > 0 && <span class="muted">{texts.left(duration(left))}</span>}
      </dd>
    </div>
  );
}

/** Shown for a missing key. Links to its last version if there is one. */
function Gone({ changes }: { readonly changes: readonly KeyChange[] }) {
  const at = route.value.at;
  const deletion = changes.find(({ type }) => type === "delete");
  const last = changes.find(({ type }) => type === "put");
  if (at !== undefined) return <p>{texts.keyNotFoundAtRevision}</p>;
  return (
    <p>
      {deletion === undefined ? texts.keyNotFound : texts.deletedAt(deletion.modRevision)}{" "}
      {last !== undefined && (
        <button type="button" class="link" onClick={() => go({ at: last.modRevision, key: fromBase64(last.key) })}>
          {texts.viewLastVersion}
        </button>
      )}
    </p>
  );
}
