/**
 * The steps to reclaim space. Their order matters: a deletion only turns data into history, and the
 * alarm returns unless a compaction has freed that.
 */
import { useState } from "preact/hooks";
import { size } from "../bytes/amounts.ts";
import { ActionButton, disarming } from "../cluster/actions.tsx";
import { hasNoSpaceAlarm, isRoot } from "../member/about.ts";
import { CallError, callV3 } from "../member/calls.ts";
import { health } from "../member/health.ts";
import { useFresh } from "../member/polling.ts";
import { commands } from "../parts/commands.ts";
import { ConfirmDialog } from "../parts/confirm-dialog.tsx";
import { ListState } from "../parts/list-state.tsx";
import { allowWriting, whenUnlocked } from "../parts/write-lock.tsx";
import { texts } from "./texts.ts";

const COMPACTED = /has been compacted/;

interface StepsProps {
  /** Of the whole store. Undefined if it is not known. */
  readonly historyBytes: number | undefined;
  readonly reload: () => void;
}

export function Steps({ historyBytes, reload }: StepsProps) {
  const [isCompacting, setCompacting] = useState(false);
  const hasAlarm = hasNoSpaceAlarm.value;
  const onlyDisarms = hasAlarm && health.value.value?.hasAmpleSpace === true;
  const close = (): void => {
    setCompacting(false);
    reload();
  };
  return (
    <section class="panel padded" aria-label={texts.reclaimSpace}>
      <h2>{texts.reclaimSpace}</h2>
      <ol class="steps">
        {!onlyDisarms && (
          <>
            <li>{texts.deleteFirst}</li>
            <li>
              {isRoot.value ? (
                <button type="button" disabled={!allowWriting.value} onClick={() => whenUnlocked(() => setCompacting(true))}>
                  {texts.compact} …
                </button>
              ) : (
                texts.rootCompacts
              )}
              <span class="effect">{texts.compactEffect(historyBytes === undefined ? undefined : size(historyBytes))}</span>
            </li>
          </>
        )}
        {hasAlarm && (
          <li>
            {isRoot.value ? <ActionButton action={disarming("NOSPACE")} /> : texts.rootDisarms}
            <span class="effect">{texts.clearAlarmEffect}</span>
          </li>
        )}
      </ol>
      {isCompacting && <Compact close={close} />}
    </section>
  );
}

/** The page's own revision can precede the deletion that the user has just made. */
async function currentRevision(signal: AbortSignal): Promise<string> {
  const request = { key: "AA==", count_only: true };
  return (await callV3<{ header: { revision: string } }>("kv/range", request, signal)).header.revision;
}

async function compact(revision: string): Promise<void> {
  try {
    await callV3("kv/compaction", { revision, physical: true });
  } catch (error) {
    const { code, message } = error as CallError;
    throw COMPACTED.test(message) ? new CallError({ code, message: texts.alreadyCompacted(revision) }) : error;
  }
}

/** Compaction is irreversible, so the user must type the revision to confirm. */
function Compact({ close }: { readonly close: () => void }) {
  const newest = useFresh("revision", currentRevision);
  const [chosen, setRevision] = useState<string>();
  const [typed, setTyped] = useState("");
  const revision = chosen ?? newest.value ?? "";
  return (
    <ConfirmDialog
      title={texts.compact}
      verb={texts.compact}
      close={close}
      command={commands.any("compact", revision)}
      isReady={/^\d+$/.test(revision) && typed === revision}
      run={() => compact(revision)}
    >
      <ListState of={newest} count={1} />
      <label>
        {texts.upToRevision}
        <input inputMode="numeric" value={revision} autofocus onInput={(event) => setRevision(event.currentTarget.value)} />
      </label>
      <p>
        <strong>{texts.compactWarning(revision)}</strong>
      </p>
      <label>
        {texts.typeRevision(revision)}
        <input inputMode="numeric" value={typed} autocomplete="off" onInput={(event) => setTyped(event.currentTarget.value)} />
      </label>
    </ConfirmDialog>
  );
}
