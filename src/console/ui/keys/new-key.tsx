/** Creates a key if it does not exist. */
import { useLayoutEffect, useState } from "preact/hooks";
import { type ByteText, fromText, shown, typed } from "../bytes/byte-text.ts";
import { go } from "../member/route.ts";
import { createKey } from "../member/writes.ts";
import { commands } from "../parts/commands.ts";
import { Copyable } from "../parts/copy.tsx";
import { Dialog } from "../parts/dialog.tsx";
import { ErrorMessage } from "../parts/error-message.tsx";
import { useAction } from "../parts/use-action.ts";
import { texts } from "../texts.ts";

/** The input of a dialog that was closed without creating the key. The next one starts with it. */
let unsaved: { readonly prefix: ByteText; readonly name: string; readonly value: string } | undefined;

interface NewKeyProps {
  readonly prefix: ByteText;
  readonly close: () => void;
}

export function NewKey({ prefix, close }: NewKeyProps) {
  return (
    <Dialog title={texts.newKey} close={close}>
      <NewKeyForm prefix={prefix} made={close} />
    </Dialog>
  );
}

/** Also shown for an empty store, prefilled with `example`. */
export function NewKeyForm({
  prefix,
  made,
  example,
}: {
  readonly prefix: ByteText;
  readonly made: () => void;
  readonly example?: readonly [string, string];
}) {
  const first = example ?? [unsaved?.prefix === prefix ? unsaved.name : shown(prefix), unsaved?.value ?? ""];
  const [name, setName] = useState(first[0]);
  const [value, setValue] = useState(first[1]);
  const { run, error } = useAction();
  const [exists, setExists] = useState(false);
  const key = typed(name);
  useLayoutEffect(() => {
    if (example === undefined) unsaved = value === "" ? undefined : { prefix, name, value };
  }, [name, value]);
  const create = (event: Event): void => {
    event.preventDefault();
    run(async () => {
      if (!(await createKey(key, fromText(value))).written) return setExists(true);
      unsaved = undefined;
      made();
      go({ key, view: undefined });
    });
  };
  return (
    <form class="new-key" onSubmit={create}>
      <ErrorMessage error={error} />
      <label>
        {texts.key}
        <input
          value={name}
          required
          spellcheck={false}
          autocomplete="off"
          autofocus={example === undefined}
          onInput={(event) => {
            setName(event.currentTarget.value);
            setExists(false);
          }}
        />
      </label>
      {exists && (
        <p class="trouble" role="alert">
          {texts.existsAlready}{" "}
          <button
            type="button"
            class="link"
            onClick={() => {
              made();
              go({ key, view: undefined });
            }}
          >
            {texts.openKey}
          </button>
        </p>
      )}
      <label>
        {texts.value}
        <textarea
          value={value}
          rows={example === undefined ? 5 : 2}
          spellcheck={false}
          onInput={(event) => setValue(event.currentTarget.value)}
        />
      </label>
      {example === undefined && name !== "" && <Copyable text={commands.put(key, fromText(value))} />}
      <footer>
        <button type="submit" class="main">
          {texts.create}
        </button>
      </footer>
    </form>
  );
}
