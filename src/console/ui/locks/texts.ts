/** The texts of the Locks page. They load with it. */
import { count, plural } from "../bytes/amounts.ts";
import { texts as common } from "../texts.ts";

export const texts = {
  ...common,
  locksAndElections: "Locks and elections",
  heldBy: "Holder",
  since: "Requested",
  forSoLong: (time: string) => `(${time})`,
  waitingCount: "Waiters",
  whatALockIs:
    "No locks are held. A lock admits one client at a time and is released when the holder's lease expires. Acquire one to see it here:",
  chooseALock: "Select a lock to see its waiters and history, or a lease to see its keys.",
  lockIsFree: "This lock is not held.",
  lockDenied: "The holder is unknown, because your roles do not allow you to read this lock.",
  lockFilter: "Name begins with",
  noLockMatches: "No held lock has such a name.",
  modes: { read: "(read)", write: "(write)" },
  openLease: (left: string | undefined) => (left === undefined ? "Open lease" : `Open lease (${left} left)`),
  holds: "Holder",
  waitsAt: (place: number) => (place === 1 ? "Next in line" : `${place}${ordinalEnd(place)} in line`),
  mayHold: "Holder or waiter",
  unlessEtcd: (key: string) => `unless it is an etcd client, which waits for ${key}`,
  blockerEffect: (key: string) =>
    `The older key ${key} is under this lock's name. etcd clients, such as etcdctl, wait until it is deleted. holdfast's client library ignores it: if the first in line uses that library, it holds the lock.`,
  otherKeysWaited: "Waits for other keys under this name are not shown.",
  lockHistory: "Lock history",
  neverHeld: "not acquired",
  mayWait: "holding or waiting",
  stillWaits: "still waiting",
  untimed: (claims: number) => `Not shown: ${plural(claims, "request")} whose times this member has not recorded.`,
  compactedBefore: (revision: string) => `Requests before revision ${count(revision)} have been compacted.`,
  recentOnly: "Only the most recent requests are shown.",
  noTimesYet: "No history is available for this lock.",
  leases: "Leases",
  leasesShown: (before: number, shown: number, all: number) =>
    shown === 0 ? `End of list (${count(all)} in total)` : `${count(before + 1)} to ${count(before + shown)} of ${count(all)}`,
  otherKeys: (all: number) => (all === 0 ? "none" : `and ${count(all - 1)} more`),
  leaseId: "Lease ID",
  leaseNamed: (id: string) => `Lease ${id}`,
  timeLeft: "Remaining",
  granted: "Granted TTL",
  grantedFor: (time: string) => `granted TTL ${time}`,
  whatALeaseIs: "No leases. A lease has a TTL that its client keeps alive. When it expires, the keys attached to it are deleted.",
  leaseIsGone: "This lease has expired or was revoked. Its keys were deleted.",
  attachedKeys: (keys: number) => `${plural(keys, "attached key")}`,
  notALease: (text: string) => `${text} is not a lease ID.`,
  holdsLock: "holds the lock",
  waitsForLock: "waits for the lock",
  revokeLease: "Revoke lease",
  confirmRevoke: (id: string) => `Revoke lease ${id}?`,
  revokeEffect: (keys: number) =>
    keys === 0 ? "No keys are attached to this lease." : `${plural(keys, "key")} will be deleted. Locks held with this lease are released.`,
} as const;

function ordinalEnd(place: number): string {
  return (Math.floor(place / 10) % 10 === 1 ? undefined : ["th", "st", "nd", "rd"][place % 10]) ?? "th";
}
