import type { FunctionComponent } from "preact";
import { CallError, UNREACHABLE } from "../member/calls.ts";
import { useFresh } from "../member/polling.ts";
import { ErrorMessage, Loading } from "../parts/error-message.tsx";
import { texts } from "../texts.ts";

/** Loads a page on first use, which keeps it out of the first view's size budget. */
export function lazyPage(load: () => Promise<FunctionComponent>): FunctionComponent {
  // A browser may remember a failed import, and an upgrade renames the file.
  const failed = (): Promise<never> => Promise.reject(new CallError({ code: UNREACHABLE, message: texts.reloadPage }));
  return () => {
    const { value: Page, error } = useFresh("page", () => load().catch(failed));
    if (Page !== undefined) return <Page />;
    return error === undefined ? <Loading /> : <ErrorMessage error={error} />;
  };
}
