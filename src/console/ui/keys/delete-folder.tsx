/**
 * Deletes all keys under a prefix atomically, unless one was written after the preview and the user
 * does not insist. The preview shows the count and the first and last keys. The user confirms by
 * typing the prefix.
 */
import { useState } from "preact/hooks";
import { plural } from "../bytes/amounts.ts";
import { type ByteText, fromBase64, shown, toBase64 } from "../bytes/byte-text.ts";
import { call } from "../member/calls.ts";
import { useFresh } from "../member/polling.ts";
import { deleteFolder, did } from "../member/writes.ts";
import { commands, inWords } from "../parts/commands.ts";
import { Copyable } from "../parts/copy.tsx";
import { Dialog } from "../parts/dialog.tsx";
import { ErrorMessage, Loading } from "../parts/error-message.tsx";
import { KeyName } from "../parts/key-name.tsx";
import { useAction } from "../parts/use-action.ts";
import { texts } from "../texts.ts";
import { undoOfDeletion } from "./restore.ts";
import { RestorePromise } from "./restore-promise.tsx";

const SHOWN = 5;

export function DeleteFolder({ prefix, close }: { readonly prefix: ByteText; readonly close: () => void }) {
  const [name, setName] = useState("");
  const { run, error } = useAction();
  const [isChanged, setChanged] = useState(false);
  const request = { prefix: toBase64(prefix) };
  const seen = useFresh(`delete ${prefix}`, async (signal) => {
    const first = await call("keys", { ...request, limit: 1000 }, signal);
    const { revision, count } = first;
    const last =
      count <= first.keys.length
        ? first
        : await call("keys", { ...request, revision, rank: Math.max(0, count - SHOWN), limit: SHOWN }, signal);
    return {
      revision,
      count,
      first: first.keys.slice(0, SHOWN),
      last: last.keys.slice(-SHOWN),
      // Counting the leased keys of a large folder would mean reading all of it.
      sample: first.keys.map((row) => ({ ...row, key: fromBase64(row.key) })),
      leased: first.keys.filter((row) => row.lease !== undefined).length,
    };
  });
  const wanted = shown(prefix);
  const isReady = seen.value !== undefined && name === wanted;
  const remove = async (unchangedSince: string | undefined): Promise<void> => {
    const outcome = await deleteFolder(prefix, unchangedSince);
    if (outcome === undefined) {
      setChanged(true);
      seen.reload();
      return;
    }
    if (outcome.count > 0)
      did({ what: "deleted-folder", key: prefix, ...outcome, undo: undoOfDeletion(prefix, outcome.revision, outcome.count) });
    close();
  };
  const submit = (event: Event): void => {
    event.preventDefault();
    if (isReady) run(() => remove(seen.value?.revision));
  };
  return (
    <Dialog title={texts.deleteThis(inWords(prefix))} close={close}>
      <form onSubmit={submit}>
        <ErrorMessage error={error ?? seen.error} />
        {isChanged && (
          <p class="trouble" role="alert">
            {texts.folderChanged}
          </p>
        )}
        {seen.value === undefined ? (
          seen.error === undefined && <Loading />
        ) : (
          <>
            <p>
              <strong>{plural(seen.value.count, "key")}</strong>
              {seen.value.sample.length < seen.value.count
                ? texts.leasedAmongFirst(seen.value.leased, seen.value.sample.length)
                : seen.value.leased > 0 && texts.leasedAmong(seen.value.leased)}
            </p>
            <ul class="sample">
              {[...seen.value.first, ...seen.value.last.filter((row) => !seen.value?.first.some((other) => other.key === row.key))].map(
                (row, at) => (
                  <li key={row.key} class={at === SHOWN && (seen.value?.count ?? 0) > 2 * SHOWN ? "after-gap" : ""}>
                    <KeyName bytes={fromBase64(row.key)} />
                  </li>
                ),
              )}
            </ul>
          </>
        )}
        <label>
          {texts.typeToDelete(wanted)}
          <input value={name} spellcheck={false} autocomplete="off" autofocus onInput={(event) => setName(event.currentTarget.value)} />
        </label>
        {seen.value !== undefined && <RestorePromise keys={seen.value.sample} count={seen.value.count} />}
        <Copyable text={commands.deletePrefix(prefix)} />
        <footer>
          <button type="submit" class="danger" disabled={!isReady}>
            {seen.value === undefined ? texts.delete : texts.deleteCount(seen.value.count)}
          </button>
          {isChanged && (
            <button type="button" disabled={!isReady} onClick={() => run(() => remove(undefined))}>
              {texts.deleteAnyway}
            </button>
          )}
        </footer>
      </form>
    </Dialog>
  );
}
