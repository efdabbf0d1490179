import type { Mutant } from "./mutant.ts";

function mutant(name: string, breaks: string, file: string, from: string, to: string): Mutant {
  return { name, breaks, edits: [{ file: `src/base/scheduler/${file}.ts`, from, to }] };
}

export const SCHEDULER_MUTANTS: readonly Mutant[] = [
  mutant("no-budget", "an iteration ends after its budget", "scheduler", "this.#spentMs >= this.#budgetMs || ", ""),
  mutant("fixed-budget", "clients keep a share of a busy application's time", "scheduler", "this.#otherMs) / 2", "0)"),
  mutant("stall-raises-budget", "one long iteration does not cause another", "scheduler", "Math.min(otherMs, this.#otherMs)", "otherMs"),
  mutant("direct-work-unlimited", "work waits in a long iteration", "scheduler", "this.#iterationMs + BUDGET_MS, ", ""),
  mutant("one-slice-only", "a scan gets the budget of a long iteration", "scheduler", "otherMs > BUDGET_MS", "false"),
  mutant("cached-reads-pass", "a long iteration admits only the cheapest reads", "scheduler", "cost() < SCAN_COST_MIN", "true"),
  mutant("clients-not-charged", "clients get equal time", "usage-ledger", "this.of(client).usedMs += ms;", ""),
  mutant("flows-not-charged", "a client's connections get equal time", "usage-ledger", "flow.usedMs += ms;", ""),
  mutant("usage-never-decays", "only recent use counts", "scheduler", "this.ledger.decay(nowMs);", ""),
  mutant("users-share-a-client", "users behind one address are separate clients", "flow", "this.#user = user;", "return;"),
  mutant("no-rotation", "nothing starves", "fair-queue", "line.choices += 1;", "line.choices = 1;"),
  mutant("background-starves", "background work keeps a share", "scheduler", "!this.#hasRunBackground || ", ""),
  mutant("background-takes-all", "clients keep a share", "scheduler", "Math.min(ms, SLICE_MS)", "ms"),
  mutant("accepts-wait-for-slices", "a busy member accepts connections", "scheduler", "isAccepting ? this.#budgetMs : 0", "0"),
  mutant("accepts-starve-slices", "a flood of connections stops no work", "scheduler", " && nowMs - this.#sliceEndedMs < BUDGET_MS", ""),
  mutant("encodings-unlimited", "a scan keeps its place while it encodes", "scheduler", "this.#pausedCalls.add(call);", ""),
  mutant("slow-client-keeps-place", "a scan that is being sent has no place", "scheduler", "this.#pausedCalls.delete(call);", ""),
  mutant(
    "resumed-scans-take-no-place",
    "begun responses finish first",
    "scheduler",
    "gate.used += 1;",
    "return this.nextSlice(call).then(read);",
  ),
  mutant("pieces-pile-up-places", "a response has one place", "scheduler", "if (kept >= 0)", "if (false)"),
  mutant("gate-turns-once", "a gate starts several scans in one iteration", "scheduler", " + starting)", ")"),
  mutant(
    "cheap-reads-unlimited",
    "reads from the disk keep the budget",
    "scheduler",
    "call.flow !== undefined && !this.hasTime()",
    "false",
  ),
  mutant("one-size-class", "a page does not wait for long lists", "scheduler", "Math.min(sizeClass, SCANS_MAX.length) - 1", "2"),
  mutant("expired-work-starts", "a call that has ended is dropped", "gate", "addAbortListener(signal, onAbort);", ""),
  mutant("oldest-always-first", "work finishes under overload", "gate", "take(isNewestFirst)", "take()"),
  mutant("writes-reordered", "writes keep their order", "gate", "!this.#keepsOrder && ", ""),
  mutant("no-reserve", "a quiet client passes a noisy one's queue", "gate", "RESERVE * this.capacity", "this.capacity"),
  {
    name: "handshake-keeps-place",
    breaks: "a TLS handshake whose client has left frees its place",
    edits: [{ file: "src/transports/handshake-queue.ts", from: "else this.#gate.leave();", to: "" }],
  },
];
