/** Controls the client of probe-process.ts. */
import { fork } from "node:child_process";
import { once } from "node:events";
import { fileURLToPath } from "node:url";

export type ProbeCommand = { readonly kind: "start"; readonly url: string } | { readonly kind: "stop" };

export interface Latencies {
  /** Until the response, or the failure. */
  readonly putMs: number[];
  /** From the start of a put to its watch event. */
  readonly eventMs: number[];
  failed: number;
}

const RESPONSE_MS_MAX = 30_000;

export class Probe implements Disposable {
  readonly #child = fork(fileURLToPath(new URL("probe-process.ts", import.meta.url)));

  /** Measures the member at `url` while `work` runs. */
  async during(url: string, work: () => Promise<unknown>): Promise<Latencies> {
    await this.#send({ kind: "start", url });
    await work();
    return (await this.#send({ kind: "stop" })) as Latencies;
  }

  [Symbol.dispose](): void {
    this.#child.kill();
  }

  async #send(command: ProbeCommand): Promise<unknown> {
    this.#child.send(command);
    const [response] = await once(this.#child, "message", { signal: AbortSignal.timeout(RESPONSE_MS_MAX) });
    return response;
  }
}
