/** Shows the diff of one change to one key. */
import type { ByteText } from "../bytes/byte-text.ts";
import { addressOf } from "../member/address.ts";
import { useFresh } from "../member/polling.ts";
import { go } from "../member/route.ts";
import { readKey } from "../member/writes.ts";
import { Difference } from "../parts/difference.tsx";
import { ErrorMessage, Loading } from "../parts/error-message.tsx";
import { KeyName } from "../parts/key-name.tsx";
import { texts } from "../texts.ts";

export function ChangeView({ bytes, revision }: { readonly bytes: ByteText; readonly revision: string }) {
  const before = String(BigInt(revision) - 1n);
  const states = useFresh(`${revision} ${bytes}`, async (signal) => {
    const [then, after] = await Promise.all([
      before === "0" ? undefined : readKey(bytes, before, signal),
      readKey(bytes, revision, signal),
    ]);
    return { then, after };
  });
  return (
    <article class="change-view">
      <header>
        <h2>
          <KeyName bytes={bytes} />
        </h2>
        <button type="button" class="quiet" aria-label={texts.close} onClick={() => go({ key: undefined, view: undefined })}>
          ✕
        </button>
      </header>
      <p class="muted">
        {texts.inRevision(revision)}{" "}
        {states.value !== undefined && whatHappened(states.value.then !== undefined, states.value.after !== undefined)}
      </p>
      <ErrorMessage error={states.error} />
      {states.value === undefined ? (
        states.error === undefined && <Loading />
      ) : (
        <Difference before={states.value.then?.value ?? ""} after={states.value.after?.value ?? ""} />
      )}
      <p>
        <a href={addressOf({ page: "keys", prefix: "", key: bytes })}>{texts.keyAndHistory}</a>
        {" · "}
        <a href={addressOf({ page: "keys", prefix: "", key: bytes, at: revision })}>{texts.browseAtRevision}</a>
      </p>
    </article>
  );
}

function whatHappened(wasThere: boolean, isThere: boolean): string {
  if (!isThere) return texts.wasDeleted;
  return wasThere ? texts.wasChanged : texts.wasCreated;
}
