/** Checks whether a user can read or write a key, and via which role. Root can check any user. */
import { useState } from "preact/hooks";
import { toBase64, typed } from "../bytes/byte-text.ts";
import type { AccessResponse } from "../contract.ts";
import { call } from "../member/calls.ts";
import { useFresh } from "../member/polling.ts";
import { ErrorMessage } from "../parts/error-message.tsx";
import { texts } from "./texts.ts";

const EVERY_MS = 3000;

/** A change of `edits` discards the verdict, and so does a change of the form. */
export function PermissionCheck({ isRoot, edits }: { readonly isRoot: boolean; readonly edits: number }) {
  const [user, setUser] = useState("");
  const [key, setKey] = useState("");
  const request = { key: toBase64(typed(key)), ...(user === "" ? {} : { user }) };
  const form = JSON.stringify(request);
  const [submitted, setSubmitted] = useState<string>();
  const wanted = submitted === form;
  const {
    value: response,
    error,
    reload,
  } = useFresh(`${edits} ${wanted} ${form}`, (signal) => call("access", request, signal), { every: EVERY_MS, wanted });
  const check = (event: Event): void => {
    event.preventDefault();
    setSubmitted(form);
    reload();
  };
  return (
    <section class="panel padded" aria-label={texts.checkPermissions}>
      <h2>{texts.checkPermissions}</h2>
      <form class="tools compare-form" onSubmit={check}>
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
      {response !== undefined && error === undefined && (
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
