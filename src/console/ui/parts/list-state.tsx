/**
 * Says what is known about a list: that it is loading, denied, failed, partial or empty. Render it
 * beside the rows. A list is called empty only after a successful and complete response.
 */
import type { ComponentChildren } from "preact";
import type { Fresh } from "../member/polling.ts";
import { ErrorMessage, Loading } from "./error-message.tsx";
import { listTexts } from "./list-texts.ts";

interface ListStateProps {
  /** The call that fills the list. After an error, the rows of its last response may remain. */
  readonly of: Pick<Fresh<unknown>, "value" | "error" | "at">;
  /** The number of rows shown. */
  readonly count: number;
  /** Set if there may be more rows than those shown. A string replaces the default text. */
  readonly partial?: boolean | string;
  /** Set if the user's permissions may hide rows from a successful response. */
  readonly restricted?: boolean;
  /** Shown if the list is known to be empty. A string becomes a muted paragraph. */
  readonly empty?: ComponentChildren;
}

export function ListState({ of, count, partial = false, restricted = false, empty }: ListStateProps) {
  if (of.value === undefined) return of.error === undefined ? <Loading /> : <ErrorMessage error={of.error} />;
  const isEmpty = count === 0 && of.error === undefined && partial === false && !restricted;
  return (
    <>
      <ErrorMessage error={of.error} at={of.at} />
      {partial !== false && <p class="muted partial">{partial === true ? listTexts.partial(count) : partial}</p>}
      {restricted && <p class="muted partial">{listTexts.restricted(count)}</p>}
      {isEmpty && (typeof empty === "string" ? <p class="muted">{empty}</p> : empty)}
    </>
  );
}
