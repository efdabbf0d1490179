/** An operator who aborts, imports, cancels and restores the ordered jobs of the queue `q`. */

import type { WorkQueue } from "../../../src/client/concurrency/index.ts";
import { compare, type EtcdClient, type KeyValue, type Op, op } from "../../../src/client/index.ts";
import { blockOf, type LineBlock, ownedAs, restoredKey } from "../../../src/layouts/undo-rule.ts";
import { check, isExpected, type RecipeRun, settle } from "./checks.ts";
import { MARKS } from "./ordered-history.ts";

const QUEUE = "holdfast/queues/q/";
/** All keys of the queue, except for the receipts of producers and the pause. */
const LOST = [
  ["a", "added/"],
  ["added0", "suspended"],
  ["t", "z"],
] as const;
const IMPORT_JOBS = 300;
const KEYS_PER_TXN = 50;

export class QueueOperator {
  readonly #run: RecipeRun;
  readonly #client: EtcdClient;
  readonly #queue: WorkQueue;
  #steps = 0;

  constructor(run: RecipeRun, client: EtcdClient, queue: WorkQueue) {
    this.#run = run;
    this.#client = client;
    this.#queue = queue;
  }

  /** The abort races with the end of the attempt, or the handler ignores it for a while. */
  async abort(id: string): Promise<void> {
    const aborted = this.#queue.abort(id).catch((error: unknown) => check(isExpected(error), `abort failed: ${error}`));
    await (this.#run.random.below(3) === 0 ? this.#run.sleep(1000) : Promise.race([aborted, this.#run.sleep(this.#run.random.below(30))]));
  }

  /** Imports jobs into a new key, and cancels those that have not run after a while. */
  async importAndCancel(): Promise<void> {
    const key = `import${this.#steps++}`;
    const add = (_: unknown, at: number) => this.#queue.add("", { id: `${key}.${at}`, key, ordered: true });
    await Promise.allSettled(Array.from({ length: IMPORT_JOBS }, add));
    await this.#run.sleep(this.#run.random.below(300));
    await this.#once(MARKS.canceling + key, []);
    // Each call gets further before it crashes, so that one of them ends halfway.
    for (let ms = this.#run.random.below(5); ms < 50; ms += 5) {
      const crash = new AbortController();
      void this.#run.sleep(ms).then(() => crash.abort());
      if ((await Promise.allSettled([this.#queue.cancelKey(key, { signal: crash.signal })]))[0].status === "fulfilled") break;
      await this.#run.sleep(50);
    }
    await this.#surely(() => this.#queue.cancelKey(key));
  }

  /** Deletes the queue, and restores it by the undo rule. A pause keeps new jobs waiting. */
  async deleteAndRestore(): Promise<void> {
    const mark = (): string => `${MARKS.restore}${this.#steps++}`;
    await this.#once(`paused/${this.#steps++}`, [op.put(`${QUEUE}suspended`, "")]);
    const deletion = mark();
    await this.#once(
      deletion,
      LOST.map(([from, end]) => op.delete(QUEUE + from, { end: QUEUE + end })),
    );
    const revision = ((await this.#surely(() => this.#client.get(deletion)))?.modRevision ?? 0) - 1;
    const ops: Op<string, string>[] = [];
    const blockingJobs: Op<string, string>[][] = [];
    for (const [from, end] of LOST) {
      for (const { key, value, lease, modRevision } of await this.#rangeAt(QUEUE + from, QUEUE + end, revision)) {
        if (lease !== 0n || ownedAs(key, lease) !== undefined) continue;
        const put = op.put(restoredKey(key, modRevision), value);
        const block = blockOf(key, value);
        if (block === undefined) ops.push(put);
        else blockingJobs.push([put, blocking(block)]);
      }
    }
    while (ops.length > 0) await this.#once(mark(), ops.splice(0, KEYS_PER_TXN));
    for (const job of blockingJobs) await this.#once(mark(), job);
    await this.#once(`resumed/${this.#steps++}`, [op.delete(`${QUEUE}suspended`)]);
  }

  /** Reads the recorded history if there is one, because the store may have compacted the revision. */
  async #rangeAt(from: string, end: string, revision: number): Promise<readonly KeyValue[]> {
    const { history } = this.#run;
    if (history === undefined) return (await this.#surely(() => this.#client.range(from, { end, revision }))).kvs;
    await settle(this.#run, "the deletion is recorded", async () => (history.at(-1)?.[0]?.revision ?? 0) >= revision);
    const kvs = new Map<string, KeyValue>();
    for (const event of history.flat()) {
      if (event.revision > revision || event.key < from || event.key >= end) continue;
      if (event.type === "put") kvs.set(event.key, event.kv);
      else kvs.delete(event.key);
    }
    return [...kvs.values()].sort((a, b) => (a.key < b.key ? -1 : 1));
  }

  /** Commits `ops` exactly once, together with the key `mark`. */
  async #once(mark: string, ops: readonly Op<string, string>[]): Promise<void> {
    const txn = this.#client.txn().if(compare.absent(mark));
    await this.#surely(() => txn.do(op.put(mark, ""), ...ops).commit());
  }

  async #surely<T>(request: () => Promise<T>): Promise<T> {
    const results: T[] = [];
    await settle(this.#run, "the operator's request has succeeded", async () => results.push(await request()) > 0);
    return results[0] as T;
  }
}

function blocking({ taken, id, otherwise }: LineBlock): Op<string, string> {
  return op.txn({ if: [compare.absent(taken)], do: [op.put(taken, id)], else: otherwise.map((key) => op.put(key, "")) });
}
