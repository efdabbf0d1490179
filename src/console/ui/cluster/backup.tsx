/** The state of the continuous backup, and a snapshot as a download. */
import type { BackupState, Diagnosis } from "../../../api/diagnostics.contract.ts";
import { ago, count, duration } from "../bytes/amounts.ts";
import { isRoot, memberNow } from "../member/about.ts";
import { commands } from "../parts/commands.ts";
import { Copyable } from "../parts/copy.tsx";
import { fitted } from "./advice.ts";
import { downloadSnapshot, progress } from "./snapshot-download.tsx";
import { texts } from "./texts.ts";

export function Backup({ diagnosis }: { readonly diagnosis: Diagnosis | undefined }) {
  return (
    <section class="panel padded" aria-label={texts.backup}>
      <h2>{texts.backup}</h2>
      <div class="ways">
        <div>
          <h3>{texts.continuousBackup}</h3>
          {diagnosis?.backup !== undefined ? (
            <Continuous state={diagnosis.backup} />
          ) : (
            diagnosis && <p class="muted">{fitted(texts.backupOff)}</p>
          )}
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
  const isRunning = progress.value !== undefined;
  return (
    <div>
      <h3>{texts.snapshot}</h3>
      <div class="beside">
        {isRoot.value && (
          <button type="button" aria-disabled={isRunning} onClick={() => void downloadSnapshot()}>
            {texts.downloadBackup}
          </button>
        )}
        <Copyable text={commands.any("snapshot", "save", "backup.db")} />
      </div>
    </div>
  );
}
