/** A light load: repeats a write until it is disposed of, and records the failures. */
import { sleep } from "./waiting.ts";

export class Loop implements AsyncDisposable {
  successes = 0;
  readonly failures: string[] = [];
  readonly #running: Promise<void>;
  #isStopped = false;

  constructor(write: (round: number) => Promise<unknown>, pauseMs = 200) {
    this.#running = this.#run(write, pauseMs);
  }

  async #run(write: (round: number) => Promise<unknown>, pauseMs: number): Promise<void> {
    for (let round = 0; !this.#isStopped; round += 1) {
      try {
        await write(round);
        this.successes += 1;
      } catch (error) {
        this.failures.push((error as Error).message);
      }
      await sleep(pauseMs);
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    this.#isStopped = true;
    return this.#running;
  }
}
