import type { Mutant } from "./mutant.ts";

const JOBS = "src/client/jobs";

export const JOB_MUTANTS: readonly Mutant[] = [
  {
    name: "claim-ignores-taken-line",
    breaks: "two jobs of one key never hold valid claims at once",
    edits: [{ file: `${JOBS}/moves.ts`, from: "conditions.push(compare.absent(layout.taken + line));", to: "" }],
  },
  {
    name: "line-floor-never-lowered",
    breaks: "a job that is due before the last head of its key runs",
    edits: [{ file: `${JOBS}/line-heads.ts`, from: 'type === "put" && key < (this.#floors.get(line) ?? "")', to: "false" }],
  },
  {
    name: "retry-frees-ordered-line",
    breaks: "later ordered jobs wait for the retry of an earlier one",
    edits: [{ file: `${JOBS}/policy.ts`, from: "nowMs), keepsLine: layout.isOrdered(job.key) }", to: "nowMs) }" }],
  },
  {
    name: "dead-job-frees-ordered-line",
    breaks: "later ordered jobs wait for a dead one",
    edits: [{ file: `${JOBS}/policy.ts`, from: "keepsLine: this.layout.isOrdered(job.key),", to: "" }],
  },
  {
    name: "ordered-head-ignores-unsorted",
    breaks: "ordered jobs run in the order of their commits, whatever their producers' clocks show",
    edits: [{ file: `${JOBS}/unsorted-jobs.ts`, from: "Math.min(this.#revision, oldest - 1)", to: "this.#revision" }],
  },
  {
    name: "outdated-read-chooses-head",
    breaks: "an ordered job waits for an earlier one that was sorted during the read of its line",
    edits: [{ file: `${JOBS}/line-heads.ts`, from: "if (added > sortedUpTo) {", to: "if (added > this.#host.sortedUpTo(line)) {" }],
  },
  {
    name: "restored-job-frees-ordered-line",
    breaks: "later ordered jobs wait for a restored dead one",
    edits: [{ file: "src/layouts/undo-rule.ts", from: "line = job?.folder === FOLDERS.deadOrdered", to: "line = false" }],
  },
  {
    name: "aborted-job-returns",
    breaks: "an aborted job does not start again until it is retried",
    edits: [{ file: `${JOBS}/policy.ts`, from: ", ifAborted: this.aborted(job, nowMs)", to: "" }],
  },
  {
    name: "key-cancelled-from-the-front",
    breaks: "cancelKey lets no job run without its predecessors",
    edits: [{ file: `${JOBS}/cancel-line.ts`, from: "= lastFirst(layout, entries);", to: "= lastFirst(layout, entries).reverse();" }],
  },
  {
    name: "change-ignores-claim",
    breaks: "a transaction that changes a job runs again if a worker has claimed the job",
    edits: [
      {
        file: `${JOBS}/job-transaction.ts`,
        from: "if (job !== undefined) this.#scope.requireRevision(job.entry.key, job.entry.modRevision);",
        to: "",
      },
    ],
  },
  {
    name: "running-job-is-changed",
    breaks: "a transaction does not change the job of a live worker",
    edits: [{ file: `${JOBS}/job-transaction.ts`, from: "if (worker !== undefined) throw", to: "if (false) throw" }],
  },
  {
    name: "moved-job-keeps-payload",
    breaks: "a handler that has lost its lease cannot acknowledge the moved job",
    edits: [{ file: `${JOBS}/job-transaction.ts`, from: "this.#scope.put(layout.jobs + name, job.payload);", to: ";" }],
  },
  {
    name: "canceled-job-keeps-line",
    breaks: "a blocking job that a transaction cancels frees its key",
    edits: [{ file: `${JOBS}/job-transaction.ts`, from: 'else if (one.op === "txn")', to: "else if (false)" }],
  },
  {
    name: "notice-never-taken-over",
    breaks: "onGiveUp is called again after a crash",
    edits: [{ file: `${JOBS}/worker-session.ts`, from: "await this.#giveUps.takeOver(this.#workers, signal);", to: ";" }],
  },
  {
    name: "takeover-copies-notice",
    breaks: "the finish of onGiveUp commits once",
    edits: [{ file: `${JOBS}/moves.ts`, from: "do: [deleteKey(orphan.key), op.put(key, value)]", to: "do: [op.put(key, value)]" }],
  },
];
