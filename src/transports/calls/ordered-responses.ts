/**
 * Processes the requests of one stream concurrently and sends the responses in request order. Lease
 * keep-alives use this: each waits for a round trip between the members, which concurrent requests
 * share.
 */
const SIDE_BY_SIDE = 16;

/** Further requests that may run concurrently. Streams share them, which bounds their memory. */
export interface SpareSlots {
  free: number;
}

export class OrderedResponses<Response> {
  readonly #send: (response: Response) => Promise<boolean>;
  readonly #done: (error?: unknown) => void;
  readonly #requests: (() => Promise<Response>)[] = [];
  /** The pending responses of the requests that have started. */
  readonly #begun: Promise<Response>[] = [];
  readonly #spare: SpareSlots;
  #borrowed = 0;
  #sending = false;

  /**
   * `send` returns false when the call is over. `done` is called whenever all responses have been
   * sent, and with the first error. Nothing is sent after either a false or an error.
   */
  constructor(send: (response: Response) => Promise<boolean>, done: (error?: unknown) => void, spare: SpareSlots) {
    this.#spare = spare;
    this.#send = send;
    this.#done = done;
  }

  /** The number of requests whose responses have not been sent, without those in spare slots. */
  get size(): number {
    return this.#requests.length - this.#borrowed;
  }

  add(request: () => Promise<Response>): void {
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
    this.#borrow();
  }

  /** Takes the spare slots that the requests need, and returns the others. */
  #borrow(): void {
    const available = this.#spare.free + this.#borrowed;
    this.#borrowed = Math.min(Math.max(this.#requests.length - SIDE_BY_SIDE, 0), available);
    this.#spare.free = available - this.#borrowed;
  }

  #beginMore(): void {
    this.#borrow();
    while (this.#begun.length < Math.min(SIDE_BY_SIDE + this.#borrowed, this.#requests.length)) {
      const response = (this.#requests[this.#begun.length] as () => Promise<Response>)();
      // The error is handled in order, or ignored if an earlier one has ended the call.
      response.catch(() => undefined);
      this.#begun.push(response);
    }
  }

  async #work(): Promise<void> {
    try {
      for (let next = this.#begun[0]; next !== undefined; next = this.#begun[0]) {
        const response = await next;
        this.#begun.shift();
        this.#requests.shift();
        this.#beginMore();
        if (!(await this.#send(response))) return;
      }
      this.#sending = false;
      this.#done();
    } catch (error) {
      this.#done(error);
    }
  }
}
