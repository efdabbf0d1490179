/**
 * Edits a value in two steps: type, then review the diff. On a conflict, the editor shows the other
 * client's change and keeps the user's input.
 */
import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import { type ByteText, fromText, toText } from "../bytes/byte-text.ts";
import { indented, onOneLine } from "../bytes/json-layout.ts";
import { jsonProblem, recognise } from "../bytes/values.ts";
import type { CallError } from "../member/calls.ts";
import { changeKey, createKey, type StoredKey } from "../member/writes.ts";
import { Difference } from "../parts/difference.tsx";
import { ErrorMessage } from "../parts/error-message.tsx";
import { texts } from "../texts.ts";

interface EditorProps {
  /** The key when editing began. */
  readonly from: StoredKey;
  /** The key's current state. */
  readonly current: StoredKey | undefined;
  readonly close: () => void;
  readonly saved: () => void;
}

export function Editor({ from, current, close, saved }: EditorProps) {
  const stored = toText(from.value) ?? "";
  const spread = useMemo(() => indented(stored), [stored]);
  const original = spread ?? stored;
  const [text, setText] = useState(original);
  const [keepsOneLine, setKeepsOneLine] = useState(spread !== undefined);
  const [step, setStep] = useState<"type" | "compare">("type");
  /** The base of the diff. Saving succeeds only if the key still has this version. */
  const [base, setBase] = useState<StoredKey | undefined>(from);
  const [conflicting, setConflicting] = useState<{ readonly value: StoredKey | undefined } | undefined>(undefined);
  const [error, setError] = useState<CallError | undefined>(undefined);
  const [isBusy, setBusy] = useState(false);
  const area = useRef<HTMLTextAreaElement>(null);
  useEffect(() => {
    if (step === "type") area.current?.focus();
  }, [step]);

  const value = fromText(!keepsOneLine ? text : text === original ? stored : onOneLine(text, stored));
  const isJson = recognise(from.value).form === "json";
  const problem = isJson ? jsonProblem(text) : undefined;
  const isStale = conflicting === undefined && current?.modRevision !== from.modRevision;

  const save = async (): Promise<void> => {
    setBusy(true);
    try {
      const outcome = base === undefined ? await createKey(from.key, value) : await changeKey(base, value);
      if (outcome.written) {
        saved();
        close();
        return;
      }
      setConflicting({ value: outcome.current });
      setBase(outcome.current);
      setError(undefined);
    } catch (failure) {
      setError(failure as CallError);
    }
    setBusy(false);
  };
  const submit = (event: Event): void => {
    event.preventDefault();
    if (step === "type") setStep("compare");
    else if (!isBusy) void save();
  };
  const pressed = (event: KeyboardEvent): void => {
    if (event.key === "Escape") {
      event.stopPropagation();
      if (step === "compare") setStep("type");
      else if (text === original) close();
    } else if ((event.ctrlKey || event.metaKey) && (event.key === "s" || event.key === "Enter")) {
      submit(event);
    }
  };

  return (
    <form class="editor" onSubmit={submit} onKeyDown={pressed}>
      <ErrorMessage error={error} />
      {isStale && (
        <p class="trouble" role="status">
          {texts.changedMeanwhile}
        </p>
      )}
      {conflicting !== undefined && <Conflict from={from} conflicting={conflicting.value} />}
      {step === "type" ? (
        <>
          <textarea
            ref={area}
            aria-label={texts.newValue}
            value={text}
            rows={Math.min(24, Math.max(6, text.split("\n").length + 1))}
            spellcheck={false}
            onInput={(event) => setText(event.currentTarget.value)}
          />
          {spread !== undefined && (
            <label class="check">
              <input type="checkbox" checked={keepsOneLine} onChange={() => setKeepsOneLine(!keepsOneLine)} />
              {texts.keepOneLine}
            </label>
          )}
        </>
      ) : (
        <Difference before={base?.value ?? ""} after={value} />
      )}
      {problem !== undefined && <p class="warning">{texts.invalidJson(problem)}</p>}
      <footer>
        {step === "type" ? (
          <button type="submit" class="main" disabled={value === from.value && conflicting === undefined}>
            {texts.compare}
          </button>
        ) : (
          <>
            <button type="submit" class="main" disabled={isBusy} ref={focusNow}>
              {conflicting === undefined ? texts.save : texts.replaceTheirs}
            </button>
            <button type="button" onClick={() => setStep("type")}>
              {texts.continueEditing}
            </button>
          </>
        )}
        <button type="button" onClick={close}>
          {texts.discard}
        </button>
      </footer>
    </form>
  );
}

/** Focuses the button so that Enter saves. */
function focusNow(button: HTMLButtonElement | null): void {
  button?.focus();
}

function Conflict({ from, conflicting }: { readonly from: StoredKey; readonly conflicting: StoredKey | undefined }) {
  return (
    <section class="conflict">
      <p class="trouble" role="alert">
        <span aria-hidden="true">▲</span> {conflicting === undefined ? texts.deletedMeanwhile : texts.editConflict(conflicting.modRevision)}
      </p>
      {conflicting !== undefined && (
        <details open>
          <summary>{texts.whatTheyChanged}</summary>
          <Difference before={from.value as ByteText} after={conflicting.value} />
        </details>
      )}
    </section>
  );
}
