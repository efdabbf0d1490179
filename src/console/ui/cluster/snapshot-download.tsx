/** A snapshot download. It continues on other pages, and ends with a file or a message. */
import { signal } from "@preact/signals";
import { fetchBackup } from "../member/backup.ts";
import type { CallError } from "../member/calls.ts";
import { download } from "../parts/download.ts";
import { ErrorMessage } from "../parts/error-message.tsx";
import { texts } from "./texts.ts";

/** Undefined unless a download runs. */
export const progress = signal<{ readonly share: number; readonly ending: AbortController } | undefined>(undefined);
const failure = signal<CallError | "cancelled" | undefined>(undefined);

export async function downloadSnapshot(): Promise<void> {
  if (progress.peek() !== undefined) return;
  const ending = new AbortController();
  const onProgress = (share: number): void => {
    progress.value = { share, ending };
  };
  onProgress(0);
  failure.value = undefined;
  const name = `backup-${new Date().toISOString().slice(0, 19).replaceAll(":", "")}Z.db`;
  try {
    download(await fetchBackup(ending.signal, onProgress), name);
  } catch (error) {
    failure.value = ending.signal.aborted ? "cancelled" : (error as CallError);
  }
  progress.value = undefined;
}

/** The frame shows this on every page. */
export function SnapshotDownload() {
  const [running, failed] = [progress.value, failure.value];
  if (running === undefined && failed === undefined) return null;
  const end = (): void => {
    running?.ending.abort();
    failure.value = undefined;
  };
  return (
    <section class="panel padded download" aria-label={texts.snapshotDownload}>
      <span role="status">
        {running !== undefined ? texts.downloading(running.share) : failed === "cancelled" ? texts.downloadCancelled : texts.downloadFailed}
      </span>{" "}
      <button type="button" onClick={end}>
        {running === undefined ? texts.close : texts.cancelDownload}
      </button>
      {failed !== "cancelled" && <ErrorMessage error={failed} />}
    </section>
  );
}
