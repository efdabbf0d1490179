/**
 * Delivers revisions in order. While one takes several event-loop iterations, later ones wait here.
 */
export class DeliveryQueue {
  readonly #waiting: (() => Promise<void> | undefined)[] = [];
  #settled: Promise<void> | undefined;

  /** Resolves when all revisions are delivered. Undefined if none is pending. */
  get settled(): Promise<void> | undefined {
    return this.#settled;
  }

  /** Queues `work` to run after all pending deliveries. */
  add(work: () => Promise<void> | undefined): void {
    this.#waiting.push(work);
  }

  /** Registers a delivery that continues until `more` resolves. */
  extend(more: Promise<void>): void {
    this.#settled = this.#finish(more);
  }

  async #finish(more: Promise<void>): Promise<void> {
    await more;
    for (let work = this.#waiting.shift(); work !== undefined; work = this.#waiting.shift()) await work();
    this.#settled = undefined;
  }
}
