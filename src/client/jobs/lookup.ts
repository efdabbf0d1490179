/** Finds a job by its ID, and changes it unless it has moved meanwhile. */
import { utf8Text } from "../../base/bytes/bytes.ts";
import type { RecordClient } from "../concurrency/records.ts";
import type { CallOptions } from "../deadline.ts";
import { compare, op } from "../kv/txn.ts";
import type { KeyValue } from "../values/coding.ts";
import type { QueueLayout, Writes } from "./layout.ts";

const PAGE_SIZE = 10_000;

type Entry = KeyValue<Uint8Array>;

export interface JobState {
  readonly folder: "ready" | "active" | "dead";
  /** Its key in that folder. */
  readonly entry: Pick<Entry, "key" | "value">;
  readonly payload: Uint8Array;
  readonly isAborted: boolean;
}

export interface FoundJob extends JobState {
  readonly entry: Entry;
}

export interface Finding {
  readonly job: FoundJob | undefined;
  /** 0 if there is no payload. */
  readonly payloadRevision: number;
  /** The revision of the reads. */
  readonly revision: number;
}

export class JobLookup {
  readonly #client: RecordClient;
  readonly #layout: QueueLayout;

  constructor(client: RecordClient, layout: QueueLayout) {
    this.#client = client;
    this.#layout = layout;
  }

  async find(id: string, options: CallOptions | undefined): Promise<FoundJob | undefined> {
    return (await this.findAt(id, { ...options, revision: 0 })).job;
  }

  /**
   * All reads use one revision, so a job that moves meanwhile is still found. 0 is the current one.
   */
  async findAt(id: string, { revision: wanted, ...options }: CallOptions & { readonly revision: number }): Promise<Finding> {
    const { jobs, dead, due, ready, active, deadKeyed, activeKeyed, timed, waiting } = this.#layout;
    const { deadOrdered, activeOrdered, unsorted, waitingOrdered } = this.#layout;
    // Without a position in the ID, this reads a key that never exists.
    const firstKey = this.#layout.readyKeyIn(id) ?? ready;
    const get = (key: string) => op.get(key, { revision: wanted });
    const txn = this.#client.txn().do(get(jobs + id), get(dead + id), get(due + id), get(firstKey));
    const { results, revision: current } = await txn.commit(options);
    const revision = wanted || current;
    const [payload, letter, hint, first] = results;
    if (payload === undefined) return { job: undefined, payloadRevision: 0, revision };
    const at = { ...options, revision };
    const found = (folder: FoundJob["folder"], entry: Entry | undefined): FoundJob | undefined =>
      entry && { folder, entry, payload: payload.value, isAborted: this.#layout.hasAbort(entry.key, entry.value, hint?.value) };
    const added = payload.modRevision;
    const job =
      found("dead", letter) ??
      found("ready", first) ??
      found("ready", hint && (await this.#client.get(this.#layout.hintedKey(id, utf8Text(hint.value)), at))) ??
      found("dead", await this.#client.get(deadKeyed + id, at)) ??
      found("dead", await this.#client.get(deadOrdered + id, at)) ??
      found("active", await this.#search(active, id, at)) ??
      found("active", await this.#search(activeKeyed, id, at)) ??
      found("active", await this.#search(activeOrdered, id, at)) ??
      // A stored job may have no hint. Until its claim, the key has the payload's revision.
      found("ready", await this.#search(ready, id, { ...at, minModRevision: added, maxModRevision: added })) ??
      found("ready", await this.#search(ready, id, at)) ??
      // A restored job, or one from a very long transaction, has no hint either.
      found("ready", await this.#search(waiting, id, at)) ??
      found("ready", await this.#search(timed, id, at)) ??
      found("ready", await this.#search(waitingOrdered, id, at)) ??
      found("ready", await this.#search(unsorted, id, at));
    return { job, payloadRevision: added, revision };
  }

  /** Applies the writes that `plan` returns for the job's current state. False if it has none. */
  async change(
    id: string,
    plan: (job: FoundJob) => Writes | undefined | Promise<Writes | undefined>,
    options: CallOptions | undefined,
  ): Promise<boolean> {
    for (;;) {
      const job = await this.find(id, options);
      const ops = job && (await plan(job));
      if (job === undefined || ops === undefined) return false;
      if (await this.#writeIfUnchanged(job.entry, ops, options)) return true;
    }
  }

  /** Like {@link change}, but much faster, for a job that must be dead. */
  async changeDead(id: string, plan: (entry: Entry) => Writes, options: CallOptions | undefined): Promise<boolean> {
    const { dead, deadKeyed, deadOrdered } = this.#layout;
    for (;;) {
      const entry =
        (await this.#client.get(dead + id, options)) ??
        (await this.#client.get(deadKeyed + id, options)) ??
        (await this.#client.get(deadOrdered + id, options));
      if (entry === undefined) return false;
      if (await this.#writeIfUnchanged(entry, plan(entry), options)) return true;
    }
  }

  async #writeIfUnchanged({ key, modRevision }: Entry, ops: Writes, options: CallOptions | undefined): Promise<boolean> {
    const txn = this.#client.txn().if(compare.modRevision(key, "=", modRevision));
    return (await txn.do(...ops).commit(options)).succeeded;
  }

  async #search(folder: string, id: string, options: Parameters<RecordClient["range"]>[1]): Promise<Entry | undefined> {
    for (let from = folder; ;) {
      const { kvs, more } = await this.#client.range(from, { ...options, end: `${folder}\x7f`, limit: PAGE_SIZE });
      const entry = kvs.find(({ key }) => this.#layout.idOf(key) === id);
      if (entry !== undefined || !more) return entry;
      from = `${kvs.at(-1)?.key}\0`;
    }
  }
}
