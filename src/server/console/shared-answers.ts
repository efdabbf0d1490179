/**
 * People who look at the same thing get the same answer: it is made once for all who ask within a second or so. Nobody gets one that is older than what they have seen already, and
 * who does not say what that is gets a new one.
 */
import { abortError } from "../../api/rpc-errors.ts";
import { addAbortListener, type Ending, endingOf, removeAbortListener } from "../../base/abort-listeners.ts";
import type { Clock } from "../../base/clock.ts";
import type { ConsoleContext } from "./console.contract.ts";
import { RunningCall } from "./console.contract.ts";

const ANSWERS_MAX = 64;

interface Shared {
  /** Taken away when it is dropped: a Map leaves its former tables behind, and what they point to would outlive the young generation. */
  answer: Promise<object> | undefined;
  readonly untilMs: number;
  /** Of the store, at least. */
  revision: number;
  /** Nobody waits for it any more: it need not be finished. */
  readonly ending: RunningCall;
  waiting: number;
}

export interface Question {
  /** What is asked, and everything else that the answer depends on but time. */
  readonly key: string;
  /** An answer of this revision is new enough for who asks. */
  readonly seen: number;
  /** For how long the answer may be given to others. */
  readonly freshMs: number;
  /** Of who asks. An answer is made in the name of the first. */
  readonly context: ConsoleContext;
}

type Make = (context: ConsoleContext) => Promise<object>;

export class SharedAnswers {
  readonly #clock: Clock;
  readonly #answers = new Map<string, Shared>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** @param revision the newest, from which `make` begins */
  async ask(question: Question, revision: number, make: Make): Promise<object> {
    const { key, seen, context } = question;
    this.#forgetOld();
    let shared = this.#answers.get(key);
    if (shared === undefined || shared.revision < seen) {
      if (shared !== undefined) this.#drop(key, shared);
      shared = this.#begin(question, revision, make);
    }
    return this.#wait(key, shared, endingOf(context));
  }

  #begin({ key, freshMs, context }: Question, revision: number, make: Make): Shared {
    const ending = new RunningCall(context);
    const answer = make(ending);
    const shared: Shared = { answer, untilMs: this.#clock.monotonicMs() + freshMs, revision, ending, waiting: 0 };
    this.#answers.set(key, shared);
    answer.then(
      (made) => {
        shared.revision = Math.max(revision, revisionOf(made));
      },
      // Who asks after a failure may have more luck.
      () => this.#drop(key, shared),
    );
    return shared;
  }

  async #wait(key: string, shared: Shared, signal: Ending | undefined): Promise<object> {
    shared.waiting += 1;
    let leave: (() => void) | undefined;
    try {
      const left = new Promise<never>((_, reject) => {
        leave = () => reject(abortError(signal as Ending));
        addAbortListener(signal, leave);
      });
      return await Promise.race([shared.answer as Promise<object>, left]);
    } finally {
      if (leave !== undefined) removeAbortListener(signal, leave);
      shared.waiting -= 1;
      if (shared.waiting === 0 && signal?.aborted) {
        this.#drop(key, shared);
        shared.ending.abort(abortError(signal));
      }
    }
  }

  #drop(key: string, shared: Shared): void {
    if (this.#answers.get(key) === shared) this.#answers.delete(key);
    shared.answer = undefined;
  }

  #forgetOld(): void {
    const nowMs = this.#clock.monotonicMs();
    for (const [key, shared] of this.#answers) if (shared.untilMs <= nowMs || this.#answers.size >= ANSWERS_MAX) this.#drop(key, shared);
  }
}

/** All answers have one; that of a look into the past is an old one. */
function revisionOf(answer: object): number {
  return "revision" in answer ? Number(answer.revision) : 0;
}
