/** Runs an action of the user, one at a time, so that a double click does not run it twice. */
import { useRef, useState } from "preact/hooks";
import type { CallError } from "../member/calls.ts";

export interface Action {
  readonly run: (action: () => Promise<unknown>) => void;
  readonly isBusy: boolean;
  /** The error of the last run. */
  readonly error: CallError | undefined;
}

export function useAction(): Action {
  const [state, setState] = useState<{ isBusy: boolean; error?: CallError }>({ isBusy: false });
  const isRunning = useRef(false);
  const run = async (action: () => Promise<unknown>): Promise<void> => {
    if (isRunning.current) return;
    isRunning.current = true;
    setState({ isBusy: true });
    try {
      await action();
      setState({ isBusy: false });
    } catch (error) {
      setState({ isBusy: false, error: error as CallError });
    }
    isRunning.current = false;
  };
  return { run: (action) => void run(action), isBusy: state.isBusy, error: state.error };
}
