/**
 * The file in which a process requests that the host yield to it. The process rewrites the file
 * while it waits, and a request counts only while its text keeps changing. A process that has died
 * or is paused therefore keeps no other from hosting, and no clocks are compared.
 */
import { randomUUID } from "node:crypto";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/logger.ts";
import { type HostOptions, outranks } from "./host-options.ts";

const POLL_MS = 100;
const VALID_MS = 2000;

export interface YieldRequestsOptions {
  readonly dataDirectory: string;
  /** Those of this process. */
  readonly options: HostOptions;
  readonly clock: Clock;
  readonly logger: Logger;
}

export class YieldRequests {
  readonly #options: YieldRequestsOptions;
  readonly #file: string;
  #hasSent = false;
  /** Undefined before the first read, which may find the request of a dead process. */
  #lastText: string | undefined;
  #pendingUntilMs = Number.NEGATIVE_INFINITY;
  #outrankedUntilMs = Number.NEGATIVE_INFINITY;

  constructor(options: YieldRequestsOptions) {
    this.#options = options;
    this.#file = join(options.dataDirectory, "host", "yield.json");
  }

  send(): void {
    this.#attempt(() => {
      // The file of a dead process may belong to another user.
      if (!this.#hasSent) rmSync(this.#file, { force: true });
      this.#hasSent = true;
      writeFileSync(this.#file, JSON.stringify({ nonce: randomUUID(), options: this.#options.options }), { mode: 0o600 });
    });
  }

  withdraw(): void {
    if (this.#hasSent) this.#attempt(() => rmSync(this.#file, { force: true }));
    this.#hasSent = false;
  }

  /** Whether a process is waiting to host. */
  isPending(): boolean {
    return this.#poll() < this.#pendingUntilMs;
  }

  /** Whether a process that outranks this one is waiting to host. */
  isOutranked(): boolean {
    return this.#poll() < this.#outrankedUntilMs;
  }

  /** Calls `listener` once, when this process is outranked. Returns a function that cancels it. */
  watch(listener: () => void): () => void {
    const { clock } = this.#options;
    const check = (): void => {
      if (this.isOutranked()) listener();
      else timer = clock.timer(POLL_MS, check);
    };
    let timer = clock.timer(POLL_MS, check);
    return () => timer.cancel();
  }

  /** Returns the time of the poll. */
  #poll(): number {
    const { clock, options } = this.#options;
    const [before, text, nowMs] = [this.#lastText, this.#read(), clock.monotonicMs()];
    this.#lastText = text;
    if (before !== undefined && text !== before && text !== "") {
      this.#pendingUntilMs = nowMs + VALID_MS;
      this.#attempt(() => {
        const request = JSON.parse(text) as { readonly options: HostOptions };
        if (outranks(request.options, options)) this.#outrankedUntilMs = nowMs + VALID_MS;
      });
    }
    return nowMs;
  }

  #read(): string {
    try {
      return readFileSync(this.#file, "utf8");
    } catch {
      // There is none, or it is from another user, whose files this process could not use later.
      return "";
    }
  }

  /** A failure only delays the request, and the waiting process then warns. */
  #attempt(work: () => void): void {
    try {
      work();
    } catch (error) {
      this.#options.logger.debug({ error: String(error) }, "failed to use the request to yield");
    }
  }
}
