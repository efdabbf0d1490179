/**
 * The write lock, which starts locked and unlocks for 15 minutes per tab. It only prevents
 * accidental edits. The member enforces permissions.
 */
import { computed, signal } from "@preact/signals";
import { duration } from "../bytes/amounts.ts";
import { about, lock, readOnlyReason, unlock, unlocked, unlockedFor } from "../member/about.ts";
import { texts } from "../texts.ts";
import { Dialog } from "./dialog.tsx";

/** False when viewing a past revision or when the member's console is read-only. */
export const allowWriting = computed(() => readOnlyReason.value === undefined);

const waiting = signal<(() => void) | undefined>(undefined);

/** Runs `action` immediately if editing is unlocked, or else once the user unlocks it. */
export function whenUnlocked(action: () => void): void {
  if (unlocked.peek()) action();
  else waiting.value = action;
}

export function WriteLock() {
  const reason = readOnlyReason.value;
  if (reason !== undefined) {
    return (
      <span class="lock" title={reason}>
        <span aria-hidden="true">⊘</span> {texts.readingOnly}
      </span>
    );
  }
  const isOpen = unlocked.value;
  return (
    <button
      type="button"
      class={isOpen ? "lock open" : "lock"}
      aria-pressed={isOpen}
      title={isOpen ? texts.lockNow : texts.lockIsClosed}
      onClick={isOpen ? lock : unlock}
    >
      <LockSign isOpen={isOpen} /> {isOpen ? texts.writable(duration(unlockedFor.value)) : texts.locked}
    </button>
  );
}

function LockSign({ isOpen }: { readonly isOpen: boolean }) {
  return (
    <svg viewBox="0 0 16 16" width="13" height="13" aria-hidden="true">
      <rect x="3" y="7" width="10" height="7" rx="1.5" fill="currentColor" />
      <path d={isOpen ? "M5 7V4.5a3 3 0 0 1 5.6-1.5" : "M5 7V5a3 3 0 0 1 6 0v2"} fill="none" stroke="currentColor" stroke-width="1.6" />
    </svg>
  );
}

/** Rendered once per page. Prompts to unlock when the user tries to write while locked. */
export function UnlockDialog() {
  const action = waiting.value;
  if (action === undefined) return null;
  const close = (): void => {
    waiting.value = undefined;
  };
  const open = (event: Event): void => {
    event.preventDefault();
    close();
    unlock();
    action();
  };
  return (
    <Dialog title={texts.confirmUnlock} close={close}>
      <form onSubmit={open}>
        <p>{texts.whyTheLock(about.value?.member.name ?? "")}</p>
        <footer>
          <button type="submit" class="main" autofocus>
            {texts.unlockFor15}
          </button>
        </footer>
      </form>
    </Dialog>
  );
}
