/**
 * The asynchronous calls of one `stm` attempt.
 *
 * Invariant: an attempt commits only if its function has seen the end of every call. A call that is
 * still pending, or whose failure nothing has handled, may be a write that the commit would lack.
 */
import { builtin } from "../../base/system/builtin.ts";
import { InvalidUseError } from "../errors.ts";

/** Taken before a test can fake it. Browsers have none. */
const nextTick = builtin<{ readonly nextTick: (callback: () => void) => void }>("node:process")?.nextTick;

const ADVICE = "await every call and every function that makes one, with Promise.allSettled if you catch an error";

function ignore(): void {
  // `#throwUnhandled` reports the failure.
}

/** A promise that knows whether it has a handler. `await` calls the `then` of a subclass. */
class Call<Result> extends Promise<Result> {
  static override readonly [Symbol.species] = Promise;
  isHandled = false;

  // biome-ignore lint/suspicious/noThenProperty: it is a promise.
  override then<Value = Result, Other = never>(
    onValue?: ((value: Result) => Value | PromiseLike<Value>) | null,
    onError?: ((error: unknown) => Other | PromiseLike<Other>) | null,
  ): Promise<Value | Other> {
    this.isHandled = true;
    return super.then(onValue, onError);
  }
}

export class Calls {
  readonly #pending = new Set<Promise<unknown>>();
  #reads = 0;
  readonly #failed: [call: Call<unknown>, error: unknown][] = [];
  #last: Promise<unknown> | undefined;
  #isOver = false;
  #wasUsedLate = false;

  /** Counts a read as pending. Its failure loses no write, so it needs no `Call`, which is slow. */
  trackRead<Result>(read: Promise<Result>): Promise<Result> {
    if (this.#isOver) return read;
    this.#reads += 1;
    read.then(this.#endRead, this.#endRead);
    return read;
  }

  readonly #endRead = (): void => {
    this.#reads -= 1;
  };

  /** Counts a call that may write as pending, until `work` has settled. */
  track<Result>(work: Promise<Result>): Promise<Result> {
    // The commit may be on its way, so only an unhandled rejection can still report the mistake.
    if (this.#isOver) return work;
    this.#pending.add(work);
    const call = new Call<Result>((resolve, reject) => {
      const onValue = (value: Result): void => {
        this.#pending.delete(work);
        resolve(value);
      };
      work.then(onValue, (error: unknown) => {
        this.#pending.delete(work);
        this.#failed.push([call, error]);
        Promise.prototype.then.call(call, undefined, ignore);
        reject(error);
      });
    });
    return call;
  }

  /** Runs calls one after the other, so that those of a `Promise.all` see each other's writes. */
  inOrder<Result>(call: () => Promise<Result>): Promise<Result> {
    const result = this.#last?.then(call, call) ?? call();
    this.#last = result;
    return this.track(result);
  }

  /** Makes any further use of the transaction throw. */
  end(): void {
    this.#isOver = true;
  }

  throwIfOver(): void {
    if (!this.#isOver) return;
    this.#wasUsedLate = true;
    throw new InvalidUseError(`the transaction cannot be used after its function has returned; ${ADVICE}`);
  }

  /**
   * Ends the transaction, whose function has returned.
   * @throws InvalidUseError, or the error of a call that has no handler
   */
  async requireAllAwaited(): Promise<void> {
    this.end();
    const isPending = this.#reads + this.#pending.size > 0;
    // A function that was not awaited may be between two calls. A tick follows all microtasks.
    if (nextTick !== undefined) await new Promise<void>((resolve) => nextTick(resolve));
    if (isPending || this.#wasUsedLate)
      throw new InvalidUseError(`the function of the transaction returned before its work had ended, so nothing was written; ${ADVICE}`);
    this.#throwUnhandled();
  }

  /** Waits for the pending calls. @throws the error of a call that has no handler */
  async settle(): Promise<void> {
    if (this.#pending.size > 0) await Promise.allSettled(this.#pending);
    this.#throwUnhandled();
  }

  #throwUnhandled(): void {
    for (const [call, error] of this.#failed) if (!call.isHandled) throw error;
  }
}
