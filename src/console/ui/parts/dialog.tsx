/** A modal dialog. The browser traps the focus inside it, and Escape closes it. */
import type { ComponentChildren } from "preact";
import { useId, useLayoutEffect, useRef } from "preact/hooks";
import { texts } from "../texts.ts";
import { ignoreHeldEnter } from "./shortcuts.ts";

interface DialogProps {
  readonly title: string;
  readonly close: () => void;
  readonly children: ComponentChildren;
  readonly wide?: boolean;
}

export const isFocusLost = (): boolean => document.activeElement === document.body;

export function Dialog({ title, close, children, wide = false }: DialogProps) {
  const element = useRef<HTMLDialogElement>(null);
  const id = useId();
  // Open synchronously, so that the next key press goes to the dialog.
  useLayoutEffect(() => {
    const before = document.activeElement;
    element.current?.showModal();
    // The page is inert until the dialog is removed, which follows this cleanup.
    return () => queueMicrotask(() => isFocusLost() && (before instanceof HTMLElement || before instanceof SVGElement) && before.focus());
  }, []);
  return (
    <dialog
      ref={element}
      class={wide ? "wide" : ""}
      aria-labelledby={id}
      onClose={close}
      onKeyDown={ignoreHeldEnter}
      onCancel={(event) => event.stopPropagation()}
    >
      <header>
        <h2 id={id}>{title}</h2>
        <button type="button" class="quiet" aria-label={texts.close} onClick={() => element.current?.close()}>
          ✕
        </button>
      </header>
      {children}
    </dialog>
  );
}
