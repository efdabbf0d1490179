/** Checks whether a user can read or write a key, and via which role. Root can check any user. */
import { useState } from "preact/hooks";
import { toBase64, typed } from "../bytes/byte-text.ts";
import type { AccessResponse } from "../contract.ts";
import { type CallError, call } from "../member/calls.ts";
import { ErrorMessage } from "../parts/error-message.tsx";
import { texts } from "../texts.ts";

export function PermissionCheck({ isRoot }: { readonly isRoot: boolean }) {
  const [user, setUser] = useState("");
  const [key, setKey] = useState("");
  const [response, setResponse] = useState<AccessResponse | undefined>(undefined);
  const [error, setError] = useState<CallError | undefined>(undefined);
  const check = async (event: Event): Promise<void> => {
    event.preventDefault();
    try {
      setResponse(await call("access", { key: toBase64(typed(key)), ...(user === "" ? {} : { user }) }));
      setError(undefined);
    } catch (reason) {
      setResponse(undefined);
      setError(reason as CallError);
    }
  };
  return (
    <section class="panel padded" aria-label={texts.checkPermissions}>
      <h2>{texts.checkPermissions}</h2>
      <form class="tools compare-form" onSubmit={(event) => void check(event)}>
        {isRoot && (
          <label>
            {texts.userName}
            <input
              value={user}
              placeholder={texts.yourself}
              spellcheck={false}
              autocomplete="off"
              onInput={(event) => setUser(event.currentTarget.value)}
            />
          </label>
        )}
        <label>
          {texts.key}
          <input value={key} required spellcheck={false} autocomplete="off" onInput={(event) => setKey(event.currentTarget.value)} />
        </label>
        <button type="submit" class="main">
          {texts.check}
        </button>
      </form>
      <ErrorMessage error={error} />
      {response !== undefined && (
        <ul class="plain" role="status">
          <Verdict what={texts.toRead} verdict={response.read} user={response.user} />
          <Verdict what={texts.toWrite} verdict={response.write} user={response.user} />
        </ul>
      )}
    </section>
  );
}

interface VerdictProps {
  readonly what: string;
  readonly verdict: AccessResponse["read"];
  readonly user: string | undefined;
}

function Verdict({ what, verdict, user }: VerdictProps) {
  if (verdict === undefined) return null;
  return (
    <li class={verdict.allowed ? "good" : "bad"}>
      <span aria-hidden="true">{verdict.allowed ? "✓" : "✕"}</span> {texts.verdict(user ?? "", what, verdict.allowed)}
      {verdict.role !== undefined && <span class="muted"> {texts.throughRole(verdict.role)}</span>}
    </li>
  );
}
