/**
 * Clients that every server with the JSON API answers alike. Each has all endpoints and asks the
 * first that has not failed it lately.
 */
import { type Random, seededRandom } from "../../../src/base/random.ts";
import { sleep } from "../../support/waiting.ts";
import { HttpCaller } from "../json-client.ts";

export interface Answered {
  readonly client: number;
  readonly isWrite: boolean;
  readonly call: number;
  readonly ret: number;
}

/** As long as gRPC's clients leave out an endpoint at first. */
const AVOID_MS = 1000;
const DEADLINE_MS = 2000;
/**
 * Between an answer and the next request: the machine is to have time left, so that a run shows how
 * long nobody answered, not how fast the processors are.
 */
const PAUSE_MS = 10;
const KEYS = 100;

export class FailOverClients {
  readonly answered: Answered[] = [];
  /** What was not answered, by the reason. */
  readonly failures = new Map<string, number>();
  readonly #running: Promise<void>[];
  #stopped = false;

  constructor(urls: readonly string[], count: number, seed: number) {
    this.#running = Array.from({ length: count }, (_, client) =>
      this.#run(client, [...urls.slice(client % urls.length), ...urls.slice(0, client % urls.length)], seededRandom(seed * 1000 + client)),
    );
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    await Promise.all(this.#running);
  }

  async #run(client: number, urls: readonly string[], random: Random): Promise<void> {
    const http = new HttpCaller(1);
    const avoidUntil = new Map<string, number>();
    while (!this.#stopped) {
      const call = performance.now();
      const url = urls.find((one) => (avoidUntil.get(one) ?? 0) <= call) ?? (urls[random.below(urls.length)] as string);
      const isWrite = random.below(2) === 0;
      const key = Buffer.from(`k/${random.below(KEYS)}`).toString("base64");
      const body = JSON.stringify(isWrite ? { key, value: Buffer.from(`${client}-${call}`).toString("base64") } : { key });
      try {
        const { status, text } = await http.post(url, isWrite ? "/v3/kv/put" : "/v3/kv/range", body, DEADLINE_MS);
        if (status === 200) this.answered.push({ client, isWrite, call, ret: performance.now() });
        else this.#failed((JSON.parse(text) as { message?: string }).message ?? text);
      } catch (error) {
        avoidUntil.set(url, performance.now() + AVOID_MS);
        this.#failed((error as Error).message.replace(/ [\d.]+:\d+$/, ""));
      }
      await sleep(PAUSE_MS);
    }
    http.close();
  }

  #failed(why: string): void {
    this.failures.set(why, (this.failures.get(why) ?? 0) + 1);
  }
}
