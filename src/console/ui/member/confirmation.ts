/** Lets an action wait for the user's consent. The frame shows the dialog. */
import { signal } from "@preact/signals";

export interface Confirmation {
  readonly title: string;
  readonly paragraphs: readonly string[];
  /** The label of the button that consents. */
  readonly verb: string;
  /** The label of a button that declines. It gets the focus, so a stray Enter does no harm. */
  readonly otherwise?: string;
}

export const pending = signal<(Confirmation & { readonly settle: (isConfirmed: boolean) => void }) | undefined>(undefined);

/** Resolves to false if the user closes the dialog, or if another confirmation replaces it. */
export function confirmed(confirmation: Confirmation): Promise<boolean> {
  pending.peek()?.settle(false);
  return new Promise((resolve) => {
    const settle = (isConfirmed: boolean): void => {
      pending.value = undefined;
      resolve(isConfirmed);
    };
    pending.value = { ...confirmation, settle };
  });
}
