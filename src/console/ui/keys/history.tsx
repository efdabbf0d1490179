/**
 * Lists a key's uncompacted versions and deletions. Each version can be compared with the current
 * one and restored.
 */
import { useState } from "preact/hooks";
import { moment } from "../bytes/amounts.ts";
import type { ByteText } from "../bytes/byte-text.ts";
import type { HistoryResponse, KeyChange } from "../contract.ts";
import { memberNow } from "../member/about.ts";
import type { CallError } from "../member/calls.ts";
import { type Fresh, useFresh } from "../member/polling.ts";
import { go, past } from "../member/route.ts";
import { changeKey, createKey, readKey, type StoredKey } from "../member/writes.ts";
import { Difference } from "../parts/difference.tsx";
import { ErrorMessage, Size } from "../parts/error-message.tsx";
import { allowWriting, whenUnlocked } from "../parts/write-lock.tsx";
import { texts } from "../texts.ts";

interface HistoryProps {
  readonly bytes: ByteText;
  /** The key at the selected revision, which is the current one by default. */
  readonly current: StoredKey | undefined;
  readonly history: Fresh<HistoryResponse>;
}

export function History({ bytes, current, history }: HistoryProps) {
  const [chosen, setChosen] = useState<string | undefined>(undefined);
  const changes = history.value?.changes ?? [];
  return (
    <section class="history" aria-label={texts.history}>
      <h3>{texts.history}</h3>
      <ErrorMessage error={history.error} at={history.at} />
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
              <Version bytes={bytes} revision={change.modRevision} current={current} />
            )}
          </li>
        ))}
      </ol>
      {history.value?.next !== undefined && <p class="muted">{texts.olderNotShown(changes.length)}</p>}
      {history.value !== undefined && <p class="muted">{texts.historyBegins(history.value.compactRevision)}</p>}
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

function Version({
  bytes,
  revision,
  current,
}: {
  readonly bytes: ByteText;
  readonly revision: string;
  readonly current: StoredKey | undefined;
}) {
  const { value: found, error } = useFresh(`${bytes} ${revision}`, (signal) => readKey(bytes, revision, signal));
  const [failure, setFailure] = useState<CallError | undefined>(undefined);
  const [taken, setTaken] = useState(false);
  const restoreNow = async (value: ByteText): Promise<void> => {
    try {
      const outcome = await (current === undefined ? createKey(bytes, value) : changeKey(current, value));
      setTaken(!outcome.written);
    } catch (reason) {
      setFailure(reason as CallError);
    }
  };
  if (found === undefined) return <ErrorMessage error={error} />;
  const isSame = found.modRevision === current?.modRevision;
  return (
    <div class="version">
      <ErrorMessage error={failure} />
      {taken && <p class="trouble">{texts.changedMeanwhile}</p>}
      {isSame ? <p class="muted">{texts.isWhatYouSee}</p> : <Difference before={current?.value ?? ""} after={found.value} />}
      <p>
        {!isSame && (
          <button type="button" disabled={!allowWriting.value} onClick={() => whenUnlocked(() => void restoreNow(found.value))}>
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
