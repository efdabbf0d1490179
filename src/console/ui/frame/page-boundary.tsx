import type { ComponentChildren } from "preact";
import { useErrorBoundary, useLayoutEffect } from "preact/hooks";
import { route } from "../member/route.ts";
import { texts } from "../texts.ts";

/** Confines a page's rendering error to its address. Uncaught, it would stop later pages too. */
export function PageBoundary({ children }: { readonly children: ComponentChildren }) {
  const [error, reset] = useErrorBoundary((thrown) => reportError(thrown));
  useLayoutEffect(() => {
    if (error !== undefined) reset();
  }, [route.value]);
  return error === undefined ? children : <p class="trouble">{texts.pageFailed}</p>;
}
