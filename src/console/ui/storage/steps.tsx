/** The steps to reclaim space, in order: compact, then disarm the alarm if there is one. */
import { useState } from "preact/hooks";
import { about } from "../member/about.ts";
import { callV3 } from "../member/calls.ts";
import { commands } from "../parts/commands.ts";
import { ConfirmDialog } from "../parts/confirm-dialog.tsx";
import { allowWriting, whenUnlocked } from "../parts/write-lock.tsx";
import { texts } from "./texts.ts";

interface StepsProps {
  /** Of the whole store. Undefined if it is not known. */
  readonly oldVersions: number | undefined;
  readonly reload: () => void;
}

export function Steps({ oldVersions, reload }: StepsProps) {
  const [isCompacting, setCompacting] = useState(false);
  const hasAlarm = about.value?.alarms.some(({ alarm }) => alarm === "NOSPACE") === true;
  const close = (): void => {
    setCompacting(false);
    reload();
  };
  return (
    <section class="panel padded" aria-label={texts.reclaimSpace}>
      <h2>{texts.reclaimSpace}</h2>
      <ol class={hasAlarm ? "steps" : "steps single"}>
        <li>
          <button type="button" disabled={!allowWriting.value} onClick={() => whenUnlocked(() => setCompacting(true))}>
            {texts.compact} …
          </button>
          <span class="effect">{texts.compactEffect(oldVersions)}</span>
        </li>
        {hasAlarm && (
          <li>
            <a href="#/cluster/">{texts.clearAlarm("NOSPACE")}</a>
            <span class="effect">{texts.clearAlarmEffect}</span>
          </li>
        )}
      </ol>
      {isCompacting && <Compact close={close} />}
    </section>
  );
}

/** Compaction is irreversible, so the user must type the revision to confirm. */
function Compact({ close }: { readonly close: () => void }) {
  const newest = about.value?.revision ?? "1";
  const [revision, setRevision] = useState(newest);
  const [typed, setTyped] = useState("");
  return (
    <ConfirmDialog
      title={texts.compact}
      verb={texts.compact}
      close={close}
      command={commands.any("compact", revision)}
      isReady={/^\d+$/.test(revision) && typed === revision}
      run={() => callV3("kv/compaction", { revision, physical: true })}
    >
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
