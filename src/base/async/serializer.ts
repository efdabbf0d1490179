/** Runs asynchronous jobs one at a time, in the order of the calls. */
export class Serializer {
  /** Never rejects. */
  #last: Promise<unknown> = Promise.resolve();

  run<T>(job: () => Promise<T>): Promise<T> {
    const result = this.#last.then(job);
    this.#last = result.catch(() => undefined);
    return result;
  }

  /** Resolves when the jobs submitted so far have ended. */
  async idle(): Promise<void> {
    await this.#last;
  }
}
