/**
 * The write lock, which starts locked and unlocks for 15 minutes per tab. It only prevents
 * accidental edits. The member enforces permissions.
 */
import { computed } from "@preact/signals";
import { duration } from "../bytes/amounts.ts";
import { lock, unlock, unlocked, unlockedFor } from "../member/about.ts";
import { promptToUnlock, readOnlyReason } from "../member/write-gate.ts";
import { texts } from "../texts.ts";

/** False at a past revision, on a read-only member, and for a user who can write no key. */
export const allowWriting = computed(() => readOnlyReason() === undefined);

/** Runs `action` immediately if editing is unlocked, or else once the user unlocks it. */
export function whenUnlocked(action: () => void): void {
  if (unlocked.peek()) action();
  else void promptToUnlock().then((isUnlocked) => isUnlocked && action());
}

export function WriteLock() {
  const reason = readOnlyReason();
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
