/**
 * Shows an error with the server's exact message, which users can search for, and the age of the
 * data that is still displayed.
 */
import { ago, size } from "../bytes/amounts.ts";
import { FOREIGN_PAGE } from "../contract.ts";
import { now } from "../member/about.ts";
import { type CallError, LOGIN_EXPIRED, NOT_WRITTEN, UNREACHABLE } from "../member/calls.ts";
import { texts } from "../texts.ts";

export function ErrorMessage({ error, at = 0 }: { readonly error: CallError | undefined; readonly at?: number }) {
  if (error === undefined) return null;
  return (
    <p class="trouble" role="status">
      <span aria-hidden="true">▲</span> {adviceOn(error)} <q>{error.message}</q>
      {at > 0 && <span class="muted"> {texts.lastUpdated(ago(at, now.value))}</span>}
    </p>
  );
}

function adviceOn({ code, reason }: CallError): string {
  if (code === UNREACHABLE) return texts.unreachable;
  if (code === NOT_WRITTEN) return texts.notWritten;
  if (code === LOGIN_EXPIRED) return texts.loginExpired;
  if (reason === FOREIGN_PAGE) return texts.requestFailed;
  if (code === 7) return reason === "console-read-only" ? texts.readOnly : texts.notAllowed;
  if (code === 16) return texts.signInFirst;
  if (code === 14) return texts.noLeader;
  return texts.requestFailed;
}

/** The placeholder shown until the first response or error. */
export function Loading() {
  return <p class="muted waiting">{texts.loading}</p>;
}

export function Size({ bytes }: { readonly bytes: number }) {
  return <span title={texts.bytes(bytes)}>{size(bytes)}</span>;
}
