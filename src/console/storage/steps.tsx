/** The steps to reclaim space, in order: compact, defragment, then disarm the alarm. */
import { useState } from "preact/hooks";
import { count, size } from "../bytes/amounts.ts";
import type { StorageAnswer } from "../contract.ts";
import { about } from "../member/about.ts";
import { callV3 } from "../member/calls.ts";
import { commands } from "../parts/commands.ts";
import { ConfirmDialog } from "../parts/confirm-dialog.tsx";
import { allowWriting, whenUnlocked } from "../parts/write-lock.tsx";
import { texts } from "../texts.ts";

interface StepsProps {
  readonly storage: StorageAnswer | undefined;
  readonly reload: () => void;
}

export function Steps({ storage, reload }: StepsProps) {
  const [task, setTask] = useState<"compact" | "defragment" | undefined>(undefined);
  if (storage === undefined) return null;
  const free = Math.max(0, storage.storeBytes - storage.storeBytesInUse);
  const hasAlarm = about.value?.alarms.some(({ alarm }) => alarm === "NOSPACE") === true;
  const close = (): void => {
    setTask(undefined);
    reload();
  };
  return (
    <section class="panel padded" aria-label={texts.reclaimSpace}>
      <h2>{texts.reclaimSpace}</h2>
      <ol class="steps">
        <li>
          <button type="button" disabled={!allowWriting.value} onClick={() => whenUnlocked(() => setTask("compact"))}>
            {texts.compact} …
          </button>
          <span class="effect">{texts.compactEffect(count(storage.all.oldVersions))}</span>
        </li>
        <li>
          <button type="button" disabled={!allowWriting.value} onClick={() => whenUnlocked(() => setTask("defragment"))}>
            {texts.defragmentShort} …
          </button>
          <span class="effect">{texts.reclaims(size(free))}</span>
        </li>
        {hasAlarm && (
          <li>
            <a href="#/cluster/">{texts.clearAlarm("NOSPACE")}</a>
            <span class="effect">{texts.clearAlarmEffect}</span>
          </li>
        )}
      </ol>
      {task === "compact" && <Compact close={close} />}
      {task === "defragment" && <Defragment close={close} />}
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

function Defragment({ close }: { readonly close: () => void }) {
  return (
    <ConfirmDialog
      title={texts.defragmentShort}
      verb={texts.defragmentShort}
      close={close}
      command={commands.any("defrag")}
      run={() => callV3("maintenance/defragment", {})}
    >
      <p>{texts.defragmentEffect}</p>
    </ConfirmDialog>
  );
}
