/** The state of the continuous backup, and a snapshot as a download. */
import { useEffect, useState } from "preact/hooks";
import type { BackupState, Diagnosis } from "../../../api/diagnostics.contract.ts";
import { ago, count, duration } from "../bytes/amounts.ts";
import { about, memberNow } from "../member/about.ts";
import { fetchBackup } from "../member/backup.ts";
import type { CallError } from "../member/calls.ts";
import { commands } from "../parts/commands.ts";
import { Copyable } from "../parts/copy.tsx";
import { download } from "../parts/download.ts";
import { ErrorMessage } from "../parts/error-message.tsx";
import { texts } from "./texts.ts";

export function Backup({ diagnosis }: { readonly diagnosis: Diagnosis | undefined }) {
  return (
    <section class="panel padded" aria-label={texts.backup}>
      <h2>{texts.backup}</h2>
      <div class="ways">
        <div>
          <h3>{texts.continuousBackup}</h3>
          {diagnosis?.backup !== undefined ? <Continuous state={diagnosis.backup} /> : diagnosis && <p class="muted">{texts.backupOff}</p>}
        </div>
        <Snapshot />
      </div>
    </section>
  );
}

function Continuous({ state: { url, lagMs, archivedRevision, lastSnapshotMs, lastError, failing } }: { readonly state: BackupState }) {
  const now = memberNow.value;
  return (
    <>
      {url !== undefined && <p class="name">{url}</p>}
      <p>
        {texts.backupLag(count(archivedRevision), lagMs < 1000 ? undefined : duration(lagMs / 1000))}{" "}
        {lastSnapshotMs !== undefined && texts.lastSnapshot(ago(lastSnapshotMs, now))}
      </p>
      {lastError !== undefined && (
        <p class={failing ? "trouble" : "muted"}>
          {texts.backupError(failing, ago(lastError.atMs, now))} <q>{lastError.message}</q>
        </p>
      )}
    </>
  );
}

function Snapshot() {
  const [running, setRunning] = useState<AbortController>();
  const [share, setShare] = useState(0);
  const [error, setError] = useState<CallError>();
  useEffect(() => () => running?.abort(), [running]);
  const begin = async (): Promise<void> => {
    const ending = new AbortController();
    setRunning(ending);
    setShare(0);
    setError(undefined);
    const name = `backup-${new Date().toISOString().slice(0, 19).replaceAll(":", "")}Z.db`;
    try {
      download(await fetchBackup(ending.signal, setShare), name);
    } catch (reason) {
      if (!ending.signal.aborted) setError(reason as CallError);
    }
    setRunning(undefined);
  };
  return (
    <div>
      <h3>{texts.snapshot}</h3>
      <div class="beside">
        {about.value?.auth.isRoot === true && (
          <button type="button" onClick={() => (running === undefined ? void begin() : running.abort())}>
            {running === undefined ? texts.downloadBackup : texts.stopBackup(Math.floor(share * 100))}
          </button>
        )}
        <Copyable text={commands.any("snapshot", "save", "backup.db")} />
      </div>
      <ErrorMessage error={error} />
    </div>
  );
}
