/** Shows the last write made in this tab, with an undo button until its history is compacted. */
import { useState } from "preact/hooks";
import { about } from "../member/about.ts";
import type { CallError } from "../member/calls.ts";
import { type Done, done, forget } from "../member/writes.ts";
import { inWords } from "../parts/commands.ts";
import { ErrorMessage } from "../parts/error-message.tsx";
import { useKeys } from "../parts/shortcuts.ts";
import { texts } from "../texts.ts";

export function Notices() {
  const compacted = BigInt(about.value?.compactRevision ?? -1);
  // Undoing a write needs the previous revision, so that must not be compacted either.
  const open = done.value.filter((entry) => BigInt(entry.revision) > compacted + 1n);
  const last = open.at(-1);
  const [isBusy, setBusy] = useState(false);
  const [failure, setFailure] = useState<{ entry: Done; error?: CallError } | undefined>(undefined);
  const undo = async (entry: Done): Promise<void> => {
    setBusy(true);
    try {
      if (await entry.undo()) {
        forget(entry);
        setFailure(undefined);
      } else setFailure({ entry });
    } catch (error) {
      setFailure({ entry, error: error as CallError });
    }
    setBusy(false);
  };
  useKeys({ u: () => last !== undefined && !isBusy && void undo(last) });
  return (
    <div class="notices" role="status">
      {last !== undefined && (
        <div class="notice">
          <span>
            <span class="good" aria-hidden="true">
              ✓
            </span>{" "}
            {texts.did[last.what](inWords(last.key), last.count)}
          </span>
          <button type="button" disabled={isBusy} onClick={() => void undo(last)}>
            {isBusy ? texts.undoing : texts.undo} <kbd>u</kbd>
          </button>
          <button type="button" class="quiet" aria-label={texts.close} onClick={() => forget(last)}>
            ✕
          </button>
          {failure?.entry === last &&
            (failure.error === undefined ? <p class="trouble">{texts.notUndone}</p> : <ErrorMessage error={failure.error} />)}
        </div>
      )}
    </div>
  );
}
