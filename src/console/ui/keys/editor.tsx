/**
 * Edits a value in two steps: type, then review the diff. On a conflict, the editor shows the other
 * client's change and keeps the user's input.
 */
import { useEffect, useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import { type ByteText, fromText, toBase64, toText } from "../bytes/byte-text.ts";
import { draftOf, edited, textOf } from "../bytes/draft.ts";
import { indented, onOneLine } from "../bytes/json-layout.ts";
import { jsonProblem, recognise } from "../bytes/values.ts";
import { confirmed } from "../member/confirmation.ts";
import { useResponse } from "../member/polling.ts";
import { guardRoute, past } from "../member/route.ts";
import { changeKey, createKey, isInDoubt, type Outcome, type StoredKey } from "../member/writes.ts";
import { Difference } from "../parts/difference.tsx";
import { ErrorMessage } from "../parts/error-message.tsx";
import { Secret } from "../parts/secret.tsx";
import { ignoreHeldEnter } from "../parts/shortcuts.ts";
import { useAction } from "../parts/use-action.ts";
import { texts } from "../texts.ts";

interface EditorProps {
  /** The key when editing began. Its value is text. */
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
  const [draft, setDraft] = useState(() => draftOf(original));
  const text = useMemo(() => textOf(draft), [draft]);
  const [keepsOneLine, setKeepsOneLine] = useState(spread !== undefined);
  const [step, setStep] = useState<"type" | "compare">("type");
  /** The base of the diff. Saving succeeds only if the key still has this version. */
  const [base, setBase] = useState<StoredKey | undefined>(from);
  const [conflicting, setConflicting] = useState<{ readonly value: StoredKey | undefined } | undefined>(undefined);
  const { run, isBusy, error } = useAction();
  const inCollection = useResponse("collection", { key: toBase64(from.key) }, { wanted: from.key.includes("/records/") });
  const form = useRef<HTMLFormElement>(null);
  /** The value of a save whose response was lost. The member may have applied it. */
  const inDoubt = useRef<ByteText | undefined>(undefined);
  const area = useRef<HTMLTextAreaElement>(null);
  useEffect(() => {
    if (step === "type") area.current?.focus();
  }, [step]);
  const isDirty = text !== original;
  useLayoutEffect(() => {
    if (isDirty) guardRoute({ isLostAt: ({ page, key }) => page !== "keys" || key !== from.key, confirm: confirmDiscard });
    return () => guardRoute(undefined);
  }, [isDirty, from.key]);

  const value = fromText(!keepsOneLine ? text : !isDirty ? stored : onOneLine(text, stored));
  const isJson = recognise(from.value).form === "json";
  const mayBeNumber = from.value.length === 1;
  const problem = isJson ? jsonProblem(text) : undefined;
  // That save was guarded by `base`, so only the very next version can be its result.
  const isOwn = (one: StoredKey | undefined): one is StoredKey =>
    one !== undefined && one.value === inDoubt.current && Number(one.version) === Number(base?.version ?? 0) + 1;
  const isStale =
    conflicting === undefined && past.value === undefined && !isBusy && current?.modRevision !== base?.modRevision && !isOwn(current);

  const write = async (): Promise<Outcome> => {
    const outcome = base === undefined ? await createKey(from.key, value, from.lease) : await changeKey(base, value);
    if (outcome.written || !isOwn(outcome.current)) return outcome;
    setBase(outcome.current);
    return changeKey(outcome.current, value);
  };
  const save = async (): Promise<void> => {
    // The disabled button would lose the focus, and a second Enter must not overwrite a conflict.
    form.current?.focus();
    const outcome = await write().catch((failure: unknown) => {
      if (isInDoubt(failure)) inDoubt.current = value;
      throw failure;
    });
    if (outcome.written) {
      saved();
      close();
      return;
    }
    inDoubt.current = undefined;
    setConflicting({ value: outcome.current });
    setBase(outcome.current);
  };
  const isUnchanged = value === from.value && conflicting === undefined;
  const submit = (event: Event): void => {
    event.preventDefault();
    if (step === "compare") run(save);
    else if (!isUnchanged) setStep("compare");
  };
  const pressed = (event: KeyboardEvent): void => {
    ignoreHeldEnter(event);
    if (event.key === "Escape") {
      event.stopPropagation();
      // Otherwise the same key press would close the confirmation.
      event.preventDefault();
      if (step === "compare") setStep("type");
      else if (!isDirty) close();
      else void confirmDiscard().then((isConfirmed) => isConfirmed && close());
    } else if ((event.ctrlKey || event.metaKey) && (event.key === "s" || event.key === "Enter")) {
      // Only the button overwrites a conflict, so that a habitual key press cannot.
      if (event.repeat || (step === "compare" && conflicting !== undefined)) event.preventDefault();
      else submit(event);
    }
  };

  return (
    <form ref={form} tabIndex={-1} class="editor" onSubmit={submit} onKeyDown={pressed}>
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
            value={draft.text}
            rows={Math.min(24, Math.max(6, draft.endings.length + 2))}
            spellcheck={false}
            onInput={({ currentTarget: { value: input, selectionEnd }, inputType }) =>
              setDraft((last) => edited(last, input, selectionEnd, inputType))
            }
          />
          {spread !== undefined && (
            <label class="check">
              <input type="checkbox" checked={keepsOneLine} onChange={() => setKeepsOneLine(!keepsOneLine)} />
              {texts.keepOneLine}
            </label>
          )}
        </>
      ) : conflicting?.value === undefined ? (
        <Difference before={base?.value ?? ""} after={value} />
      ) : (
        <Secret of={from.key}>
          <Difference before={conflicting.value.value} after={value} />
        </Secret>
      )}
      {problem !== undefined && <p class="warning">{texts.invalidJson(problem)}</p>}
      {mayBeNumber && <p class="warning">{`${texts.msgpackNumber(from.value.charCodeAt(0))} ${texts.msgpackEffect}`}</p>}
      {inCollection.value?.isRecord && <p class="warning">{texts.recordUnchecked}</p>}
      <footer>
        {step === "type" ? (
          <button type="submit" class="main" disabled={isUnchanged}>
            {texts.compare}
          </button>
        ) : (
          <>
            <button type="submit" class="main" disabled={isBusy} ref={focusNow} onClick={ignoreSecondClick}>
              {conflicting !== undefined ? texts.replaceTheirs : mayBeNumber ? texts.saveAsText : texts.save}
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

function confirmDiscard(): Promise<boolean> {
  return confirmed({ title: texts.confirmDiscard, paragraphs: [], verb: texts.discard, otherwise: texts.continueEditing });
}

/** The first click may have brought up the diff or a conflict. */
function ignoreSecondClick(event: MouseEvent): void {
  if (event.detail > 1) event.preventDefault();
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
          <Secret of={from.key}>
            <Difference before={from.value} after={conflicting.value} />
          </Secret>
        </details>
      )}
    </section>
  );
}
