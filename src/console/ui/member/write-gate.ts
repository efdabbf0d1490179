/**
 * The gate that every write passes, in `callV3`. It knows the timeline, the member's read-only mode,
 * the user's permissions and the write lock. Buttons use the same checks to disable themselves.
 */
import { texts } from "../texts.ts";
import { about, unlock, unlocked } from "./about.ts";
import { confirmed } from "./confirmation.ts";
import { allBelow, type KeyRange, may, mayWriteSome } from "./permissions.ts";
import { past } from "./route.ts";

/** Why a write is impossible regardless of the write lock; undefined if it is possible. */
export function readOnlyReason(range?: KeyRange): string | undefined {
  if (past.value !== undefined) return texts.readOnlyPast;
  if (about.value?.readOnly === true) return texts.readOnlyMember;
  const isPermitted = range === undefined ? mayWriteSome(allBelow("")) : may("WRITE", range);
  return isPermitted ? undefined : texts.readOnlyRoles;
}

/** Concurrent writes share one dialog. */
let unlocking: Promise<boolean> | undefined;

/** Prompts to unlock editing. Resolves to whether the user did. */
export function promptToUnlock(): Promise<boolean> {
  const paragraphs = [texts.whyTheLock(about.peek()?.member.name ?? "")];
  unlocking ??= confirmed({ title: texts.confirmUnlock, paragraphs, verb: texts.unlockFor15 }).then((isConfirmed) => {
    unlocking = undefined;
    if (isConfirmed) unlock();
    return isConfirmed;
  });
  return unlocking;
}

/** Resolves to the reason why the write must not be sent, or to undefined. */
export async function passGate(range?: KeyRange): Promise<string | undefined> {
  if (readOnlyReason(range) === undefined && !unlocked.peek() && !(await promptToUnlock())) return texts.stillLocked;
  return readOnlyReason(range);
}
