/** Decides which failures an injected fault explains. Every other failure is a bug. */
import { InvariantError } from "../../../src/base/assert.ts";
import { hexId, type MemberId } from "../../../src/base/ids.ts";
import { EscapeError } from "./sandbox.ts";
import type { Violation } from "./violation.ts";

/**
 * The first signs of two leaders in one term, or of a leader that lacks committed entries. A run
 * ends at its first violation, so their later consequences do not belong here. Several checks have
 * more than one cause, which only the message tells apart.
 */
const SIGNS_OF_BROKEN_RAFT: readonly RegExp[] = [
  /^J1: /,
  /^J3: \w+ applies another entry/,
  /^stopped: .* differs from the one that this member has committed/,
  /^(assertion|O1): .*(a committed entry conflicts with the leader's|two leaders in one term)/,
];

/** A deposed leader that still finds a quorum serves reads from its old state. */
const STALE_READ = /^K3: .* shows revision/;

/** Whether the violation follows from a promise that this rolled-back member has broken. */
export function isExplainedByRollback({ message }: Violation, member: MemberId, followsDeposedLeader: boolean): boolean {
  if (message.startsWith(`I1: ${hexId(member)} votes for `)) return true;
  return SIGNS_OF_BROKEN_RAFT.some((sign) => sign.test(message)) || (followsDeposedLeader && STALE_READ.test(message));
}

/** Whether a member has stopped because most voters state another history identity. */
export function isStopOfMinority({ message }: Violation): boolean {
  return /^stopped: \w+ ended by itself: history mismatch: \d+ of \d+ voters have another history/.test(message);
}

/** Whether the voters that can run have elected no leader after the faults. */
export function isMissingLeader({ message }: Violation): boolean {
  return message.startsWith("J11: a healed majority has no leader");
}

/**
 * Whether a disk fault can have caused the error. Only damaged data can break an invariant, and
 * nothing explains a programming error. See "stop-after-disk-fault" in exclusions.ts.
 */
export function isExplainedByDisk(thrown: unknown, isDamaged: boolean): boolean {
  for (let error = thrown; error instanceof Error; error = error.cause) {
    if (error instanceof TypeError || error instanceof ReferenceError || error instanceof EscapeError) return false;
    if (error instanceof InvariantError && !isDamaged) return false;
  }
  return true;
}
