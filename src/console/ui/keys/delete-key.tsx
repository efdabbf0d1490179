/** Confirms the deletion of a key and shows its value. */
import { useState } from "preact/hooks";
import { toText } from "../bytes/byte-text.ts";
import { hexLines, isSecret } from "../bytes/values.ts";
import { deleteKey, type StoredKey } from "../member/writes.ts";
import { commands, inWords } from "../parts/commands.ts";
import { Copyable } from "../parts/copy.tsx";
import { Dialog } from "../parts/dialog.tsx";
import { ErrorMessage } from "../parts/error-message.tsx";
import { useAction } from "../parts/use-action.ts";
import { texts } from "../texts.ts";
import { RestorePromise } from "./restore-promise.tsx";

const SHOWN = 2000;

export function DeleteKey({ from, close }: { readonly from: StoredKey; readonly close: () => void }) {
  const { run, error } = useAction();
  const [isChanged, setChanged] = useState(false);
  const remove = (event: Event): void => {
    event.preventDefault();
    run(async () => ((await deleteKey(from)).written ? close() : setChanged(true)));
  };
  const part = from.value.slice(0, SHOWN);
  return (
    <Dialog title={texts.deleteThis(inWords(from.key))} close={close}>
      <form onSubmit={remove}>
        <ErrorMessage error={error} />
        {isChanged && <p class="trouble">{texts.changedNotDeleted}</p>}
        {!isSecret(from.key) && <pre>{toText(part) ?? hexLines(part.slice(0, 256))}</pre>}
        <RestorePromise keys={[from]} count={1} />
        <Copyable text={commands.delete(from.key)} />
        <footer>
          <button type="submit" class="danger" disabled={isChanged} autofocus>
            {texts.delete}
          </button>
        </footer>
      </form>
    </Dialog>
  );
}
