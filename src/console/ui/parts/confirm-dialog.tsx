/** A confirmation dialog for an action. It shows the equivalent command and any error. */
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import type { CallError } from "../member/calls.ts";
import { texts } from "../texts.ts";
import { Copyable } from "./copy.tsx";
import { Dialog } from "./dialog.tsx";
import { ErrorMessage } from "./error-message.tsx";

interface ConfirmDialogProps {
  readonly title: string;
  /** The label of the confirm button. */
  readonly verb: string;
  /** Absent if `holdfastctl` has no equivalent. */
  readonly command?: string;
  readonly run: () => Promise<unknown>;
  readonly close: () => void;
  /** False disables the confirm button while input is missing. */
  readonly isReady?: boolean;
  readonly children: ComponentChildren;
}

export function ConfirmDialog({ title, verb, command, run, close, isReady = true, children }: ConfirmDialogProps) {
  const [error, setError] = useState<CallError | undefined>(undefined);
  const [isBusy, setBusy] = useState(false);
  const submit = async (event: Event): Promise<void> => {
    event.preventDefault();
    if (!isReady || isBusy) return;
    setBusy(true);
    try {
      await run();
      close();
    } catch (reason) {
      setError(reason as CallError);
      setBusy(false);
    }
  };
  return (
    <Dialog title={title} close={close}>
      <form onSubmit={(event) => void submit(event)}>
        <ErrorMessage error={error} />
        {children}
        {command !== undefined && <Copyable text={command} />}
        <footer>
          <button type="submit" class="danger" autofocus={isReady} disabled={!isReady || isBusy}>
            {isBusy ? texts.working : verb}
          </button>
        </footer>
      </form>
    </Dialog>
  );
}
