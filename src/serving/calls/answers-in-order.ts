/**
 * Processes the requests of one stream concurrently and sends the responses in request order. Lease
 * keep-alives use this: each waits for a round trip between the members, which concurrent requests
 * share.
 */
const SIDE_BY_SIDE = 16;

export class AnswersInOrder<Answer> {
  readonly #send: (answer: Answer) => Promise<boolean>;
  readonly #done: (error?: unknown) => void;
  readonly #requests: (() => Promise<Answer>)[] = [];
  /** The pending responses of the requests that have started. */
  readonly #begun: Promise<Answer>[] = [];
  #sending = false;

  /**
   * `send` returns false when the call is over. `done` is called whenever all responses have been
   * sent, and with the first error. Nothing is sent after either a false or an error.
   */
  constructor(send: (answer: Answer) => Promise<boolean>, done: (error?: unknown) => void) {
    this.#send = send;
    this.#done = done;
  }

  /** The number of requests whose responses have not been sent. */
  get size(): number {
    return this.#requests.length;
  }

  add(request: () => Promise<Answer>): void {
    this.#requests.push(request);
    this.run();
  }

  /** Starts processing. If there are no requests, it only calls `done`. */
  run(): void {
    this.#beginMore();
    if (this.#sending) return;
    this.#sending = true;
    void this.#work();
  }

  /** Drops the requests that have not started, because the call is over. */
  clear(): void {
    this.#requests.length = 0;
  }

  #beginMore(): void {
    while (this.#begun.length < Math.min(SIDE_BY_SIDE, this.#requests.length)) {
      const answer = (this.#requests[this.#begun.length] as () => Promise<Answer>)();
      // The error is handled in order, or ignored if an earlier one has ended the call.
      answer.catch(() => undefined);
      this.#begun.push(answer);
    }
  }

  async #work(): Promise<void> {
    try {
      for (let next = this.#begun[0]; next !== undefined; next = this.#begun[0]) {
        const answer = await next;
        this.#begun.shift();
        this.#requests.shift();
        this.#beginMore();
        if (!(await this.#send(answer))) return;
      }
      this.#sending = false;
      this.#done();
    } catch (error) {
      this.#done(error);
    }
  }
}
