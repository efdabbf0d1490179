/** Creates a key if it does not exist. */
import { useState } from "preact/hooks";
import { type ByteText, fromText, shown, typed } from "../bytes/byte-text.ts";
import type { CallError } from "../member/calls.ts";
import { go } from "../member/route.ts";
import { createKey } from "../member/writes.ts";
import { commands } from "../parts/commands.ts";
import { Copyable } from "../parts/copy.tsx";
import { Dialog } from "../parts/dialog.tsx";
import { ErrorMessage } from "../parts/error-message.tsx";
import { texts } from "../texts.ts";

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
  const [name, setName] = useState(example?.[0] ?? shown(prefix));
  const [value, setValue] = useState(example?.[1] ?? "");
  const [error, setError] = useState<CallError | undefined>(undefined);
  const [exists, setExists] = useState(false);
  const key = typed(name);
  const create = async (event: Event): Promise<void> => {
    event.preventDefault();
    try {
      const outcome = await createKey(key, fromText(value));
      if (!outcome.written) return setExists(true);
      made();
      go({ key, view: undefined });
    } catch (reason) {
      setError(reason as CallError);
    }
  };
  return (
    <form class="new-key" onSubmit={(event) => void create(event)}>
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
