import type { Mutant } from "./mutant.ts";

const HUB = "src/watch/hub.ts";
const ROUNDS = "src/watch/catch-up-rounds.ts";
/** What a watcher that had everything goes on from when a snapshot replaces the store. */
const GOES_ON = "if (watcher.next <= everyoneHas) watcher.next = everyoneHas + 1;";

export const WATCH_MUTANTS: readonly Mutant[] = [
  {
    name: "pending-event-is-sent",
    breaks: "an event waits for its previous key-value",
    edits: [{ file: "src/watch/stream.ts", from: "(hasPending(one) && this.#mustWait(at))", to: "false" }],
  },
  {
    name: "progress-bypasses-queue",
    breaks: "a progress response comes behind all events up to its revision",
    edits: [
      {
        file: "src/watch/stream.ts",
        from: "this.#pushControl(response(watchId, headerOf(notified)));",
        to: `const progress = response(watchId, headerOf(notified));
    if (this.#head === this.#queue.length) return this.#pushControl(progress);
    this.#queue.splice(this.#head, 0, progress);
    this.#sizes.splice(this.#head, 0, RESPONSE_BYTES);
    this.#budget.add(RESPONSE_BYTES);
    this.#controlUnread += 1;
    this.#openFrom = this.#before + this.#queue.length;`,
      },
    ],
  },
  {
    name: "watcher-reset-on-snapshot",
    breaks: "after a snapshot a watcher goes on from where it was, and not from its beginning",
    edits: [
      { file: HUB, from: GOES_ON, to: "watcher.next = watcher.firstRevision;" },
      {
        file: "src/watch/watcher.ts",
        from: "this.next = firstRevision;",
        to: "this.next = firstRevision;\n    this.firstRevision = firstRevision;",
      },
    ],
  },
  {
    name: "lagging-watcher-advanced-on-full-queue",
    breaks: "what a slow reader's queue has no room for comes later",
    edits: [
      { file: ROUNDS, from: "const next = waits ?? batchNext;", to: "const next = batchNext;" },
      {
        file: ROUNDS,
        from: "else if (eventCount === 0 && waits !== undefined && !watcher.stream.nothingUnread) this.#watchers.setAside(watcher);",
        to: "",
      },
      { file: HUB, from: "// ones from the store, so nothing is lost.", to: "return;" },
    ],
  },
  {
    name: "future-start-lowered-on-snapshot",
    breaks: "a watch that was asked for from a future revision gets nothing from before it",
    edits: [{ file: HUB, from: GOES_ON, to: `${GOES_ON}\n        watcher.next = Math.min(watcher.next, this.#state.notified);` }],
  },
];

/** These need a memory pool that is too small for the streams' queues. */
export const BACKLOG_MUTANTS: readonly Mutant[] = [
  {
    name: "dropped-events-skipped",
    breaks: "a watcher returns to the first revision that its queue has lost",
    edits: [{ file: "src/watch/backlogs.ts", from: "this.#canRepeat(stream, one))", to: "this.#canRepeat(stream, one)).reverse()" }],
  },
  {
    name: "dropped-fragments-split",
    breaks: "a queue keeps all fragments of a response, or none",
    edits: [{ file: "src/watch/backlogs.ts", from: "one?.fragment === true", to: "false" }],
  },
];
