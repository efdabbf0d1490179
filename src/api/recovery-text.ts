/** The wording of a recovery, which the process warning and `doctor` share. */
import type { LastRecovery } from "./diagnostics.contract.ts";

const LOSSES: Readonly<Record<LastRecovery["loss"], string>> = {
  none: "the previous cluster had stopped with all its writes in the backup",
  unlikely: "the previous cluster had stopped cleanly",
  bounded: "up to 3 s of later writes may be lost",
  unknown: "any later writes are lost",
  chosen: "an operator has discarded all later writes",
};

export function recoveryText({ timeMs, origin, revision, loss, reached = 0 }: LastRecovery): string {
  const point = revision === undefined ? "" : `, at revision ${revision}`;
  const known = revision !== undefined && reached > revision ? `; the previous cluster had reached at least revision ${reached}` : "";
  return `recovered at ${new Date(timeMs).toISOString()} from ${origin}${point}; ${LOSSES[loss]}${known}`;
}
