/**
 * Text with a copy button. Browsers deny clipboard access over plain HTTP from another machine. In
 * that case the button selects the text for Ctrl+C.
 */
import { useRef, useState } from "preact/hooks";
import { texts } from "../texts.ts";

export function Copyable({ text, label }: { readonly text: string; readonly label?: string }) {
  const code = useRef<HTMLElement>(null);
  const [state, setState] = useState<"ready" | "copied" | "selected">("ready");
  const copy = async (): Promise<void> => {
    if (code.current !== null) getSelection()?.selectAllChildren(code.current);
    try {
      await navigator.clipboard.writeText(text);
      setState("copied");
    } catch {
      // The clipboard is unavailable, but the user can copy the selection.
      setState("selected");
    }
    setTimeout(() => setState("ready"), 4000);
  };
  return (
    <div class="copyable">
      <code ref={code}>{text}</code>
      <button type="button" class="quiet" aria-label={label === undefined ? texts.copy : texts.copyThat(label)} onClick={() => void copy()}>
        {{ ready: texts.copy, copied: texts.copied, selected: texts.pressToCopy }[state]}
      </button>
    </div>
  );
}
