import type { Mutant } from "./mutant.ts";

export const RECIPE_MUTANTS: readonly Mutant[] = [
  {
    name: "quiet-http-watch-reconnects",
    breaks: "a quiet watch over HTTP survives a compaction",
    edits: [
      { file: "src/transports/http/watch-heartbeat.ts", from: "if (!this.#hasSent) this.#stream.sendEmptyResponse();", to: "return;" },
    ],
  },
  {
    name: "timeout-interrupts-removal",
    breaks: "a dequeue on a healthy cluster loses no item",
    edits: [{ file: "src/client/queues/queue.ts", from: "await removal.commit()", to: "await removal.commit({ signal })" }],
  },
  {
    name: "starving-client-never-touches",
    breaks: "a client on a follower gets its share of a contended key",
    edits: [{ file: "src/client/concurrency/fair-swap.ts", from: "this.#losses >= LOSSES_BEFORE_TOUCH", to: "false" }],
  },
  {
    name: "starving-stm-never-touches",
    breaks: "an stm call on a follower gets its share of a contended key",
    edits: [{ file: "src/client/stm/stm-fairness.ts", from: "this.#losses += 1;", to: "" }],
  },
];
