/** Offers a backup as a download and shows the equivalent command. */
import { useEffect, useState } from "preact/hooks";
import { about } from "../member/about.ts";
import { fetchBackup } from "../member/backup.ts";
import type { CallError } from "../member/calls.ts";
import { commands } from "../parts/commands.ts";
import { Copyable } from "../parts/copy.tsx";
import { download } from "../parts/download.ts";
import { ErrorMessage } from "../parts/error-message.tsx";
import { texts } from "../texts.ts";

export function Backup() {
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
      <h3>{texts.backup}</h3>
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
