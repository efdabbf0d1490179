/**
 * Lists a key's uncompacted versions and deletions. Each version can be compared with the current
 * one and restored.
 */
import { useState } from "preact/hooks";
import { moment } from "../bytes/amounts.ts";
import { type ByteText, toBase64 } from "../bytes/byte-text.ts";
import { recognise } from "../bytes/values.ts";
import type { HistoryResponse, KeyChange } from "../contract.ts";
import { memberNow } from "../member/about.ts";
import { useFullPage } from "../member/full-pages.ts";
import { oneKey } from "../member/permissions.ts";
import { type Fresh, useFresh } from "../member/polling.ts";
import { go, past } from "../member/route.ts";
import { readOnlyReason } from "../member/write-gate.ts";
import { changeKey, createKey, readKey, type StoredKey } from "../member/writes.ts";
import { useCursors } from "../parts/cursor-paging.tsx";
import { Difference } from "../parts/difference.tsx";
import { ErrorMessage, Size } from "../parts/error-message.tsx";
import { HistoryEnd } from "../parts/history-end.tsx";
import { ListState } from "../parts/list-state.tsx";
import { Secret } from "../parts/secret.tsx";
import { useAction } from "../parts/use-action.ts";
import { whenUnlocked } from "../parts/write-lock.tsx";
import { texts } from "../texts.ts";

export const VERSIONS_SHOWN = 100;

interface HistoryProps {
  readonly bytes: ByteText;
  /** The key at the selected revision, which is the current one by default. */
  readonly current: StoredKey | undefined;
  /** The first page. */
  readonly newest: Fresh<HistoryResponse>;
  readonly reload: () => void;
}

export function History({ bytes, current, newest, reload }: HistoryProps) {
  const cursors = useCursors(bytes);
  const older = useFullPage(
    "history",
    { key: toBase64(bytes), limit: VERSIONS_SHOWN, ...cursors.page },
    { wanted: cursors.page.from !== undefined },
  );
  const history = cursors.page.from === undefined ? newest : older;
  const [chosen, setChosen] = useState<string | undefined>(undefined);
  const changes = history.value?.changes ?? [];
  return (
    <section class="history" aria-label={texts.history}>
      <h3>{texts.history}</h3>
      <ListState of={history} count={changes.length} />
      <ol>
        {changes.map((change) => (
          <li key={change.modRevision}>
            <button
              type="button"
              class="row"
              aria-expanded={chosen === change.modRevision}
              onClick={() => setChosen(chosen === change.modRevision ? undefined : change.modRevision)}
            >
              <Change change={change} isCurrent={change.modRevision === current?.modRevision} />
            </button>
            {chosen === change.modRevision && change.type === "put" && (
              <Version bytes={bytes} revision={change.modRevision} current={current} reload={reload} />
            )}
          </li>
        ))}
      </ol>
      <HistoryEnd cursors={cursors} response={history.value} />
    </section>
  );
}

function Change({ change, isCurrent }: { readonly change: KeyChange; readonly isCurrent: boolean }) {
  return (
    <>
      <span>{texts.atRevision(change.modRevision)}</span>
      <span class="muted">{change.time === undefined ? texts.timeUnknown : moment(change.time, memberNow.value)}</span>
      {change.type === "put" ? <Size bytes={change.size} /> : <span class="removed">{texts.wasDeleted}</span>}
      <span class="muted">{isCurrent ? (past.value === undefined ? texts.isNow : texts.isShown) : ""}</span>
    </>
  );
}

interface VersionProps extends Pick<HistoryProps, "bytes" | "current" | "reload"> {
  readonly revision: string;
}

function Version({ bytes, revision, current, reload }: VersionProps) {
  const { value: found, error } = useFresh(`${bytes} ${revision}`, (signal) => readKey(bytes, revision, signal));
  const action = useAction();
  /** The last attempt. The button stays disabled until the page shows the key's state after it. */
  const [attempt, setAttempt] = useState<{ readonly over: StoredKey | undefined; readonly written: boolean } | undefined>(undefined);
  if (found === undefined) return <ErrorMessage error={error} />;
  const restore = async (): Promise<void> => {
    const { value, lease } = found;
    const { written } = await (current === undefined ? createKey(bytes, value, lease) : changeKey(current, value));
    setAttempt({ over: current, written });
    reload();
  };
  const isOutdated = attempt !== undefined && attempt.over === current;
  const isManaged = [found, current].some((version) => recognise(version?.value ?? "").isManaged);
  const reason = readOnlyReason(oneKey(bytes));
  return (
    <div class="version">
      <ErrorMessage error={action.error} />
      {attempt?.written === false && <p class="trouble">{texts.changedNotRestored}</p>}
      {found.modRevision === current?.modRevision ? (
        <p class="muted">{texts.isWhatYouSee}</p>
      ) : (
        <Secret of={bytes}>
          {current !== undefined && <p class="muted">{texts.towardVersion}</p>}
          <Difference before={current?.value ?? ""} after={found.value} />
        </Secret>
      )}
      <p>
        {found.value !== current?.value && !isManaged && (
          <button
            type="button"
            disabled={reason !== undefined || action.isBusy || isOutdated}
            title={reason}
            onClick={() => whenUnlocked(() => action.run(restore))}
          >
            {texts.restoreVersion}
          </button>
        )}{" "}
        <button type="button" class="link" onClick={() => go({ at: revision })}>
          {texts.browseAtRevision}
        </button>
      </p>
    </div>
  );
}
