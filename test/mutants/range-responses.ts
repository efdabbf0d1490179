/** Faults in range responses that outlast a change of the member's state. */
import type { Mutant } from "./mutant.ts";

export const RANGE_RESPONSE_MUTANTS: readonly Mutant[] = [
  {
    name: "range-stream-outlives-permission",
    breaks: "a RangeStream sends no chunk that was read after its permission was revoked",
    edits: [{ file: "src/server/services/range-stream.ts", from: "core.access.confirm(caller);", to: "" }],
  },
  {
    name: "slow-reader-blocks-compaction",
    breaks: "a compaction waits for a slow reader for about 60 s at most",
    edits: [{ file: "src/server/services/range-transfer.ts", from: "this.#heldUpSeconds > HOLD_UP_SECONDS_MAX", to: "false" }],
  },
];
