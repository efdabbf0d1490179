/**
 * A lock that changes hands, by the client's own recipe, among holders that each have a client to
 * all members. Nobody may get it while another holds it.
 */
import { type LockContext, openSession } from "../../src/client/concurrency/index.ts";
import { grpc } from "../../src/client/grpc/index.ts";
import { createClient, op } from "../../src/client/index.ts";
import type { Login } from "../support/etcd-contents.ts";
import { sleep } from "../support/waiting.ts";

const NAME = "lock";
/** Beginnings of all keys that it writes. */
export const LOCK_KEYS: readonly string[] = [`${NAME}/`, `${NAME}-`];
const LAST = `${NAME}-last`;
const HOLDERS = 3;
const HELD_MS = 5;
const LEASE_SECONDS = 10;
const PAUSE_MS = 50;

export class LockLoad implements AsyncDisposable {
  readonly violations: string[] = [];
  readonly #stop = new AbortController();
  readonly #running: Promise<void>[];
  #turns = 0;
  #holder: { readonly token: number; readonly signal: AbortSignal } | undefined;
  #newestToken = 0;

  constructor(endpoints: readonly string[], credentials: Login) {
    this.#running = Array.from({ length: HOLDERS }, () => this.#take(endpoints, credentials));
  }

  /** How often somebody held it. */
  get turns(): number {
    return this.#turns;
  }

  /** Nothing of it is left in the cluster then. */
  async stop(): Promise<void> {
    this.#stop.abort();
    await Promise.all(this.#running);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  async #take(endpoints: readonly string[], credentials: Login): Promise<void> {
    const { signal: stopped } = this.#stop;
    const client = createClient({ endpoints, transport: grpc(), credentials });
    while (!stopped.aborted) {
      try {
        await using session = await openSession(client, { ttlSeconds: LEASE_SECONDS, signal: stopped });
        while (!stopped.aborted) await session.withLock(NAME, (lock) => this.#hold(lock), { signal: stopped });
      } catch {
        // The session is over, or nobody could be reached: with a new one, in a moment.
        await sleep(PAUSE_MS);
      }
    }
    await client.close();
  }

  async #hold({ token, signal, txn }: LockContext): Promise<void> {
    const before = this.#holder;
    if (before !== undefined && !before.signal.aborted) this.violations.push(`${token} has the lock while ${before.token} holds it`);
    if (token <= this.#newestToken) this.violations.push(`${token} has the lock after ${this.#newestToken}`);
    this.#newestToken = token;
    const holder = { token, signal };
    this.#holder = holder;
    try {
      await txn()
        .do(op.put(LAST, String(token)))
        .commit({ signal });
      await sleep(HELD_MS);
      this.#turns += 1;
    } finally {
      if (this.#holder === holder) this.#holder = undefined;
    }
  }
}
