/** Shows how one key differs between two revisions. */
import type { ByteText } from "../bytes/byte-text.ts";
import { addressOf } from "../member/address.ts";
import { useFresh } from "../member/polling.ts";
import { go } from "../member/route.ts";
import { readKey } from "../member/writes.ts";
import { Difference } from "../parts/difference.tsx";
import { ErrorMessage, Loading } from "../parts/error-message.tsx";
import { KeyName } from "../parts/key-name.tsx";
import { Secret } from "../parts/secret.tsx";
import { texts } from "../texts.ts";

export function ChangeView({ bytes, revision }: { readonly bytes: ByteText; readonly revision: string }) {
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
      <KeyDifference bytes={bytes} from={String(BigInt(revision) - 1n)} to={revision} heading={texts.inRevision(revision)} />
    </article>
  );
}

interface KeyDifferenceProps {
  readonly bytes: ByteText;
  readonly from: string;
  readonly to: string;
  /** Precedes the kind of the change. Without it, the kind is not shown. */
  readonly heading?: string;
}

export function KeyDifference({ bytes, from, to, heading }: KeyDifferenceProps) {
  const { value, error } = useFresh(`${from} ${to} ${bytes}`, async (signal) => {
    const [before, after] = await Promise.all([from === "0" ? undefined : readKey(bytes, from, signal), readKey(bytes, to, signal)]);
    return { before, after };
  });
  return (
    <>
      {heading !== undefined && (
        <p class="muted">
          {heading} {value !== undefined && whatHappened(value.before !== undefined, value.after !== undefined)}
        </p>
      )}
      <ErrorMessage error={error} />
      {value === undefined ? (
        error === undefined && <Loading />
      ) : (
        <Secret of={bytes}>
          <Difference before={value.before?.value ?? ""} after={value.after?.value ?? ""} />
        </Secret>
      )}
      <p>
        <a href={addressOf({ page: "keys", prefix: "", key: bytes })}>{texts.keyAndHistory}</a>
        {" · "}
        <a href={addressOf({ page: "keys", prefix: "", key: bytes, at: to })}>{texts.browseAtRevision}</a>
      </p>
    </>
  );
}

function whatHappened(wasThere: boolean, isThere: boolean): string {
  if (!isThere) return texts.wasDeleted;
  return wasThere ? texts.wasChanged : texts.wasCreated;
}
