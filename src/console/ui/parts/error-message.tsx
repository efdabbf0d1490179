/**
 * Shows an error with the server's exact message, which users can search for, and the age of the
 * data that is still displayed. The messages for a missing sign-in only mislead, and are left out.
 */
import { ago, size } from "../bytes/amounts.ts";
import { FOREIGN_PAGE } from "../contract.ts";
import { now } from "../member/about.ts";
import { type CallError, LOGIN_EXPIRED, NOT_WRITTEN, UNREACHABLE } from "../member/calls.ts";
import { texts } from "../texts.ts";

/** etcd's JSON API reports no reasons, and its codes cover several causes each. */
const CAUSES = [
  [/database space exceeded/, texts.noSpace],
  [/has reached its limit of/, texts.limitFull],
  [/no leader$|proposal dropped/, texts.noQuorum],
  [/request timed out|deadline exceeded/, texts.timedOut],
] as const;

export function ErrorMessage({ error, at = 0 }: { readonly error: CallError | undefined; readonly at?: number }) {
  if (error === undefined) return null;
  return (
    <p class="trouble" role="status">
      <span aria-hidden="true">▲</span> {adviceOn(error)} {!error.needsSignIn && <q>{error.message}</q>}
      {at > 0 && <span class="muted"> {texts.lastUpdated(ago(at, now.value))}</span>}
    </p>
  );
}

function adviceOn({ code, reason, message, needsSignIn }: CallError): string {
  if (code === UNREACHABLE) return texts.unreachable;
  if (code === NOT_WRITTEN) return texts.notWritten;
  if (code === LOGIN_EXPIRED) return texts.loginExpired;
  if (reason === FOREIGN_PAGE) return texts.requestFailed;
  if (code === 7) return reason === "console-read-only" ? texts.readOnly : texts.notAllowed;
  if (needsSignIn) return texts.signInFirst;
  return CAUSES.find(([pattern]) => pattern.test(message))?.[1] ?? (code === 14 ? texts.noLeader : texts.requestFailed);
}

/** The placeholder shown until the first response or error. */
export function Loading() {
  return <p class="muted waiting">{texts.loading}</p>;
}

export function Size({ bytes }: { readonly bytes: number }) {
  return <span title={texts.bytes(bytes)}>{size(bytes)}</span>;
}
