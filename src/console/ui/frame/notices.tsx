/** Shows the last write made in this tab with an undo button, and then the result of the undo. */
import { useState } from "preact/hooks";
import { about } from "../member/about.ts";
import { type Done, done, forget, type Undone } from "../member/writes.ts";
import { inWords } from "../parts/commands.ts";
import { ErrorMessage } from "../parts/error-message.tsx";
import { useKeys } from "../parts/shortcuts.ts";
import { useAction } from "../parts/use-action.ts";
import { allowWriting, whenUnlocked } from "../parts/write-lock.tsx";
import { texts } from "../texts.ts";

interface Attempt {
  readonly entry: Done;
  /** Absent while the undo runs, and if its call has failed. */
  readonly result?: Undone;
  /** The writes that remained. A new write replaces the notice. */
  readonly remaining?: readonly Done[];
}

export function Notices() {
  const compacted = BigInt(about.value?.compactRevision ?? -1);
  const last = done.value.at(-1);
  const revision = last?.revision;
  // Only the history shows whether a deleted key has been written and deleted again.
  const isCompacted = revision !== undefined && last?.what.startsWith("deleted") && BigInt(revision) <= compacted;
  const [attempt, setAttempt] = useState<Attempt | undefined>(undefined);
  // The result takes the place of the button, so a double click cannot undo the previous write too.
  const finished = attempt?.remaining === done.value ? attempt : undefined;
  const { run, isBusy, error } = useAction();
  const undo = (): void => {
    // After a failed undo, the user may be trying again. Show the previous write before undoing it.
    if (finished !== undefined && finished.result?.extent !== "all") {
      setAttempt(undefined);
      return;
    }
    if (last === undefined || revision === undefined || isCompacted || !allowWriting.peek()) return;
    whenUnlocked(() =>
      run(async () => {
        setAttempt({ entry: last });
        const result = await last.undo(revision);
        if (result.error !== undefined) {
          setAttempt({ entry: last, result });
          throw result.error;
        }
        forget(last);
        setAttempt({ entry: last, result, remaining: done.peek() });
      }),
    );
  };
  useKeys({ u: ({ repeat }) => repeat || undo() });
  const entry = finished?.entry ?? last;
  const result = attempt?.entry === entry ? attempt?.result : undefined;
  return (
    <div class="notices" role="status">
      {entry !== undefined && (
        <div class="notice">
          {result?.details !== undefined && <p class={result.extent === "none" ? "trouble" : undefined}>{result.details}</p>}
          {attempt?.entry === entry && <ErrorMessage error={error} />}
          <span>
            <span class="good" aria-hidden="true">
              ✓
            </span>{" "}
            {texts.did[entry.what](inWords(entry.key), entry.count)}
          </span>
          {finished !== undefined ? (
            <strong>{result && texts.undone[result.extent]}</strong>
          ) : isCompacted || revision === undefined ? (
            <span>{isCompacted ? texts.undoCompacted : texts.undoUnconfirmed}</span>
          ) : (
            <button type="button" disabled={isBusy || !allowWriting.value} onClick={undo}>
              {isBusy ? texts.undoing : texts.undo} <kbd>u</kbd>
            </button>
          )}
          <button
            type="button"
            class="quiet"
            aria-label={texts.close}
            onClick={() => (finished === undefined ? forget(entry) : setAttempt(undefined))}
          >
            ✕
          </button>
        </div>
      )}
    </div>
  );
}
