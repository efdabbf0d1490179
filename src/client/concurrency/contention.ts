/**
 * Runs one connection's compare-and-swap loops on a key one at a time. Of n concurrent attempts
 * only one can succeed, so without a queue they cost n²/2 requests.
 *
 * Correctness does not depend on the queue. If it stalls, as in an outage, all waiting calls send
 * their own requests, and so get their own errors within their own timeouts.
 */
import { rpcError } from "../../api/index.ts";
import { keyStringOf } from "../../base/bytes/bytes.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import type { EtcdClient } from "../client.ts";
import { type CallOptions, Deadline } from "../deadline.ts";

/** The result of an attempt that another writer has preceded. */
export const CONFLICT = Symbol("conflict");

const STALL_MS = 2000;
export const WAITING_MAX = 100_000;

/** One call's access to the queue. */
export interface Contender<Seen> {
  /** The options for the next request, with the rest of the call's timeout. */
  options(): CallOptions | undefined;
  /** Passes the key's last known state from one attempt to the next, across calls. */
  readonly shared: { seen?: Seen };
}

type Client = Pick<EtcdClient, "caller" | "clock" | "encodeKey">;

const queuesByConnection = new WeakMap<object, Map<string, KeyQueue>>();

/**
 * Repeats `attempt` until it has no conflict. The timeout and the signal also cover the queue.
 * @throws `too-many-requests` if the queue is full
 */
export async function untilNoConflict<T, Seen = never>(
  client: Client,
  key: string,
  options: CallOptions | undefined,
  attempt: (contender: Contender<Seen>) => Promise<T | typeof CONFLICT>,
): Promise<T> {
  const queues = queuesByConnection.get(client.caller) ?? new Map<string, KeyQueue>();
  queuesByConnection.set(client.caller, queues);
  const name = keyStringOf(client.encodeKey(key));
  const queue = queues.get(name) ?? new KeyQueue(client.clock);
  if (queue.calls > WAITING_MAX) throw rpcError("too-many-requests");
  const deadline = new Deadline(client.clock, options?.timeoutMs ?? 0, options?.signal, client.caller.closing);
  const contender: Contender<Seen> = {
    options: () => (deadline.leftMs === undefined ? options : { ...options, timeoutMs: Math.max(1, Math.ceil(deadline.leftMs)) }),
    shared: queue.shared as { seen?: Seen },
  };
  queues.set(name, queue);
  queue.calls += 1;
  try {
    for (;;) {
      const waiting = queue.enter(contender);
      if (waiting !== undefined) await deadline.race(waiting);
      deadline.throwIfOver();
      const result = await attempt(contender);
      queue.onProgress();
      if (result !== CONFLICT) return result;
    }
  } finally {
    deadline.done();
    queue.leave(contender);
    queue.calls -= 1;
    if (queue.calls === 0) queues.delete(name);
  }
}

class KeyQueue {
  /** Includes the calls that a stall has released. */
  calls = 0;
  readonly shared: { seen?: unknown } = {};
  readonly #clock: Clock;
  readonly #waiting = new Map<object, () => void>();
  #running: object | undefined;
  #stall: Timer | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Returns undefined if the call need not wait. */
  enter(call: object): Promise<void> | undefined {
    this.#running ??= call;
    if (this.#running === call) return undefined;
    const waiting = new Promise<void>((resolve) => this.#waiting.set(call, resolve));
    if (this.#waiting.size === 1) this.onProgress();
    return waiting;
  }

  leave(call: object): void {
    this.#waiting.delete(call);
    if (this.#running === call) {
      [this.#running] = this.#waiting.keys();
      if (this.#running !== undefined) this.#release(this.#running);
    }
    if (this.#waiting.size === 0) this.#stall?.cancel();
  }

  onProgress(): void {
    this.#stall?.cancel();
    if (this.#waiting.size === 0) return;
    this.#stall = this.#clock.timer(STALL_MS, () => {
      this.#running = undefined;
      for (const call of this.#waiting.keys()) this.#release(call);
    });
  }

  #release(call: object): void {
    this.#waiting.get(call)?.();
    this.#waiting.delete(call);
  }
}
