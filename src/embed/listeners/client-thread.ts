/** One thread that serves a member's clients, as the member sees it. */
import type { Worker } from "node:worker_threads";
import { settlesWithin } from "../../base/async/waiting.ts";
import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/logger.ts";
import type { Scheduler } from "../../base/scheduler/scheduler.ts";
import { clientThreadYoungMiB } from "../../base/system/heap-size.ts";
import type { ServedCounts } from "../../observability/metrics/index.ts";
import type { Services } from "../../server/index.ts";
import { type GracePeriod, type HttpApp, relayedConnection } from "../../transports/index.ts";
import { errorFrom } from "../link/errors.ts";
import { BELL, Link, linkMemory } from "../link/link.ts";
import { LinkServer } from "../link/link-server.ts";
import { Pipe, Pipes } from "../link/pipes.ts";
import { startThread } from "../link/thread-program.ts";
import type { ClientThreadStart, FromClientThread, MemberState, ToClientThread } from "./client-messages.ts";

/** Extra time to exit, after the clients' grace period. */
const LAST_STEPS_MS = 2000;
/** How long a metrics scrape waits for a stalled thread. */
const COUNT_MS = 1000;

export interface ClientThreadOptions extends Omit<ClientThreadStart, "memory" | "serves"> {
  readonly services: Services;
  readonly scheduler: Scheduler;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Handles the HTTP requests that are not API calls. */
  readonly http: () => HttpApp | undefined;
  /** Called for each frame of a call, before the member handles it. */
  readonly onCall: () => void;
  readonly onCounts: (counts: ServedCounts) => void;
  readonly onBug: (error: unknown) => void;
}

export class ClientThread {
  /** The bound ports. Rejects with the system's error if binding fails. */
  readonly listening: Promise<readonly number[]>;
  /** Resolves when the thread exits, with the cause if it crashed. */
  readonly ended: Promise<Error>;
  readonly #worker: Worker;
  readonly #clock: Clock;
  #counted: (() => void)[] = [];

  constructor({ services, scheduler, clock, logger, http, onCall, onCounts, onBug, ...rest }: ClientThreadOptions) {
    this.#clock = clock;
    const memory = linkMemory();
    const start: ClientThreadStart = { serves: "clients", memory, ...rest };
    const worker = startThread(start, { maxYoungGenerationSizeMb: clientThreadYoungMiB() });
    this.#worker = worker;
    const link = new Link(
      "member",
      memory,
      () => this.#post(BELL),
      (kind, call, target, body, extra, ms) => {
        if (kind >= Pipe.open) pipes.onFrame(kind, target, body, extra);
        else {
          onCall();
          calls.onFrame(kind, call, target, body, extra, ms);
        }
      },
    );
    const calls = new LinkServer(services, link, scheduler);
    const pipes = new Pipes(link, (facts) => {
      const { client, server } = relayedConnection(facts, clock);
      const app = http();
      if (app === undefined) client.destroy();
      else app.handle(server);
      return client;
    });
    let broke: Error | undefined;
    worker.on("error", (error: Error) => {
      broke = error;
    });
    // Not `once` of node:events, which rejects at "error".
    this.ended = new Promise((resolve) => worker.once("exit", resolve)).then(() => {
      calls.close();
      pipes.close();
      this.#wasCounted();
      return broke ?? new Error("the thread has exited");
    });
    this.listening = new Promise((resolve, reject) => {
      void this.ended.then(reject);
      worker.on("message", (message: FromClientThread) => {
        if (message === BELL) link.woken();
        else if (message.is === "log") logger[message.level](message.fields, message.message);
        else if (message.is === "listening") resolve(message.ports);
        else if (message.is === "refused") reject(errorFrom(message.error));
        else if (message.is === "bug") onBug(errorFrom(message.error));
        else {
          onCounts(message.counts);
          this.#wasCounted();
        }
      });
    });
    this.listening.catch(() => undefined);
  }

  /** Starts serving clients. */
  serve(): void {
    this.#post({ to: "serve" });
  }

  setState(state: MemberState): void {
    this.#post({ to: "know", state });
  }

  /** Resolves when the thread has reported its metrics. */
  async count(): Promise<void> {
    const counted = new Promise<void>((resolve) => void this.#counted.push(resolve));
    this.#post({ to: "count" });
    await settlesWithin(this.#clock, COUNT_MS, counted);
  }

  async close(grace: GracePeriod): Promise<void> {
    this.#post({ to: "close", grace });
    if (!(await settlesWithin(this.#clock, (grace.longReadsMs ?? grace.graceMs) + LAST_STEPS_MS, this.ended)))
      await this.#worker.terminate();
    await this.ended;
  }

  #post(message: ToClientThread): void {
    this.#worker.postMessage(message);
  }

  #wasCounted(): void {
    for (const resolve of this.#counted.splice(0)) resolve();
  }
}
