/** Distributed queues with the same key layout as etcd's recipes, so Go programs can share them. */

import { equalBytes, keyStringOf, utf8Bytes } from "../../base/bytes/bytes.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import type { EtcdClient } from "../client.ts";
import { CONFLICT, untilNoConflict } from "../concurrency/contention.ts";
import { ConnectionMutexes, KeyedMutex } from "../concurrency/keyed-mutex.ts";
import { despiteOutages } from "../concurrency/outages.ts";
import type { Session, WaitOptions } from "../concurrency/session.ts";
import { uniqueNanos } from "../concurrency/unique-key.ts";
import { type CallOptions, Deadline, pause } from "../deadline.ts";
import { ClientError, canceledError, InvalidUseError, isDeadlineExceeded, UnavailableError } from "../errors.ts";
import { describeNumber } from "../ids.ts";
import { compare, op } from "../kv/txn.ts";
import { CALL_OPTIONS, OptionNames, WAIT_OPTIONS } from "../option-names.ts";
import type { KeyValue, ValueInput } from "../values/coding.ts";
import { type ItemOrder, QueueFront } from "./queue-front.ts";

/** A dequeued item. No other consumer receives it. */
export interface QueueItem<V = string> {
  readonly value: V;
  readonly key: string;
  /** The revision at which it was enqueued. */
  readonly revision: number;
}

const CREATE_ATTEMPTS = 10;

/** The delay between retries of a dequeue whose outcome is unknown. */
const RETRY_MS = 250;

/** Errors that a retry would not fix. */
const NON_RETRYABLE_CODES: ReadonlySet<number> = new Set([
  GrpcCode.InvalidArgument,
  GrpcCode.NotFound,
  GrpcCode.PermissionDenied,
  GrpcCode.Unauthenticated,
  GrpcCode.Unimplemented,
  GrpcCode.FailedPrecondition,
]);

// With `Extract`, because the published `Session` lacks the internal `over`.
type SessionParts = Extract<keyof Session, "lease" | "lost" | "over">;

export interface QueueOptions {
  /**
   * With a session, a lost response cannot lose an item. Each dequeue writes a receipt attached to
   * the session's lease, so a retry can tell whether the first attempt took the item. Only the end of
   * the session stops those retries.
   */
  readonly session?: Pick<Session, SessionParts> | undefined;
}

/** Lets a consumer recognize its own earlier dequeues. */
interface Receipts {
  readonly session: NonNullable<QueueOptions["session"]>;
  readonly key: string;
  taken: number;
}

/** Serializes the waiting consumers of each queue, so that a new item wakes only one. */
const consumers = new ConnectionMutexes();

/** The behavior shared by both kinds of queue. */
abstract class Queued<V, K> {
  protected readonly client: EtcdClient<V, string>;
  /** The prefix of all item keys. */
  protected readonly prefix: string;
  readonly #front: QueueFront<V>;
  readonly #receipts: Receipts | undefined;
  readonly #localLocks = new KeyedMutex();

  constructor(client: EtcdClient<V, K>, name: string, order: ItemOrder, options: QueueOptions) {
    new OptionNames<QueueOptions>({ session: true }).check("Queue", options);
    const { session } = options;
    this.client = client.withTextKeys();
    this.prefix = `${name}/`;
    this.#front = new QueueFront(this.client, this.prefix, order);
    // The receipt is outside the item prefix, so it is not mistaken for an item.
    this.#receipts = session === undefined ? undefined : { session, key: `__${name}/taken/${uniqueNanos(client.clock)}`, taken: 0 };
  }

  /**
   * Removes and returns the first item, waiting for one if the queue is empty.
   *
   * Each item is delivered to at most one consumer. The timeout and the signal end only the wait: a
   * removal that has started still returns its item. Without a session (see {@link QueueOptions}),
   * the item is lost if the response is, and the call then rejects with `unavailable`.
   * @throws `canceled`, `deadline-exceeded`, `server-failed`, `unavailable`
   */
  async dequeue(options?: WaitOptions): Promise<QueueItem<V>> {
    WAIT_OPTIONS.check("dequeue", options);
    const deadline = new Deadline(this.client.clock, options?.timeoutMs ?? 0, options?.signal, this.client.failure);
    const { signal } = deadline;
    // Not for the removal, whose own error shows that an item may be lost.
    const failWait = (error: unknown): never => {
      throw deadline.error ?? error;
    };
    let leave: (() => void) | undefined;
    try {
      deadline.throwIfOver();
      leave = await consumers.of(this.client).take(keyStringOf(this.client.encodeKey(this.prefix)), signal);
      for (;;) {
        const { kvs, revision } = await despiteOutages(this.client.clock, signal, () => this.#front.read({ signal })).catch(failWait);
        const item = await this.#takeOne(kvs, signal);
        if (item !== undefined) return item;
        if (kvs.length === 0) await this.#untilPut(revision + 1, signal).catch(failWait);
      }
    } finally {
      leave?.();
      deadline.done();
    }
  }

  /** Removes and returns the first item, or returns undefined if the queue is empty. */
  async tryDequeue(options?: CallOptions): Promise<QueueItem<V> | undefined> {
    CALL_OPTIONS.check("tryDequeue", options);
    return untilNoConflict<QueueItem<V> | undefined>(this.client, this.prefix, options, async (call) => {
      const { kvs } = await this.#front.read(call.options());
      return kvs.length === 0 ? undefined : ((await this.#takeOne(kvs, options?.signal)) ?? CONFLICT);
    });
  }

  /** Returns the number of items. */
  size(options?: CallOptions): Promise<number> {
    return this.client.count(this.prefix, { ...options, prefix: true });
  }

  async #takeOne(kvs: readonly KeyValue<V, string>[], signal: AbortSignal | undefined): Promise<QueueItem<V> | undefined> {
    for (const kv of kvs) if (await this.#claim(kv, signal)) return itemOf(kv);
    return undefined;
  }

  /** The signal only keeps a removal from starting. Interrupting one could lose the item. */
  async #claim(kv: KeyValue<V, string>, signal: AbortSignal | undefined): Promise<boolean> {
    if (this.#receipts !== undefined) {
      // There is only one receipt key, so dequeues run one at a time. An aborted one does not
      // start.
      const leave = await this.#localLocks.take("taking", signal);
      try {
        if (signal?.aborted === true) throw canceledError(signal);
        return await this.#claimWithReceipt(kv, this.#receipts);
      } finally {
        leave();
      }
    }
    if (signal?.aborted === true) throw canceledError(signal);
    const removal = this.client
      .txn()
      .if(compare.modRevision(kv.key, "=", kv.modRevision))
      .do(op.delete(kv.key, { prefix: false }));
    try {
      return (await removal.commit()).succeeded;
    } catch (error) {
      if (!isDeadlineExceeded(error)) throw error;
      // A polling consumer would take a timeout for an empty queue.
      const message = `the removal of ${kv.key} got no response, so the item may be lost; to prevent that, pass a session to the queue`;
      throw new UnavailableError({ endpoint: "", requestSent: true, message }, { cause: error });
    }
  }

  /**
   * Deletes the item and writes the receipt in one transaction. A retry that finds its own receipt
   * knows that an earlier attempt succeeded.
   */
  async #claimWithReceipt(kv: KeyValue<V, string>, receipts: Receipts): Promise<boolean> {
    const { session, key } = receipts;
    const { clock } = this.client;
    receipts.taken += 1;
    const mark = utf8Bytes(`${receipts.taken} ${kv.key}`);
    const raw = this.client.raw();
    for (;;) {
      try {
        const { succeeded, results } = await raw
          .txn()
          .if(compare.modRevision(kv.key, "=", kv.modRevision))
          .do(op.delete(kv.key, { prefix: false }), op.put(key, mark, { lease: session.lease.id }))
          .else(op.get(key))
          .commit({ retry: "always", signal: session.lost });
        return succeeded || (results[0] !== undefined && equalBytes(results[0].value, mark));
      } catch (error) {
        if (session.over.error !== undefined) throw session.over.error;
        if (!EtcdError.is(error) || this.client.closed || NON_RETRYABLE_CODES.has(error.grpcCode) || error.reason === "no-space")
          throw error;
      }
      await pause(clock, RETRY_MS, session.lost);
    }
  }

  async #untilPut(fromRevision: number, signal: AbortSignal): Promise<void> {
    const watch = this.client.raw().watch(this.prefix, { prefix: true, only: "puts", fromRevision, signal });
    try {
      await watch.next();
    } catch (error) {
      if (!EtcdError.is(error) || error.reason !== "compacted") throw error;
    } finally {
      watch.close();
    }
  }
}

function itemOf<V>(kv: KeyValue<V, string>): QueueItem<V> {
  return { value: kv.value, key: kv.key, revision: kv.modRevision };
}

/** A FIFO queue. Items are keys `name/<nanoseconds>`, ordered by revision. */
export class Queue<V = string, K = string> extends Queued<V, K> {
  constructor(client: EtcdClient<V, K>, name: string, options: QueueOptions = {}) {
    super(client, name, "modRevision", options);
  }

  /**
   * Returns the item's key. A rejected call may still have enqueued the item (see
   * `mayHaveHappened`). With `retry: "always"`, it may be enqueued twice.
   */
  async enqueue(value: ValueInput<V>, options?: CallOptions): Promise<string> {
    const encoded = this.client.encodeValue(value);
    for (let attempt = 0; attempt < CREATE_ATTEMPTS; attempt += 1) {
      const key = this.prefix + uniqueNanos(this.client.clock);
      const { succeeded } = await this.client
        .txn()
        .if(compare.version(key, "=", 0))
        .do(op.put(key, encoded as V))
        .commit(options);
      if (succeeded) return key;
    }
    throw new ClientError("already-queued", GrpcCode.Aborted, `could not find an unused key in the queue ${this.prefix}`);
  }
}

const PRIORITY_DIGITS = 5;
const NUMBER_DIGITS = 16;

/**
 * A queue where lower priority numbers come first, and items of equal priority are FIFO. Items are
 * keys `name/<priority>/<number>`. Each priority also has a key `__name/<priority>`.
 */
export class PriorityQueue<V = string, K = string> extends Queued<V, K> {
  constructor(client: EtcdClient<V, K>, name: string, options: QueueOptions = {}) {
    super(client, name, "key", options);
  }

  /** @param priority 0 to 65535. The limit keeps the keys in numeric order. */
  async enqueue(value: ValueInput<V>, priority: number, options?: CallOptions): Promise<string> {
    if (!Number.isInteger(priority) || priority < 0 || priority > 0xffff) {
      throw new InvalidUseError(`priority must be an integer from 0 to 65535, not ${describeNumber(priority)}`);
    }
    const encoded = this.client.encodeValue(value);
    const prefix = this.prefix + String(priority).padStart(PRIORITY_DIGITS, "0");
    // Every enqueue at this priority updates this key, and it survives dequeues. Comparing its
    // revision keeps two producers from using the same number.
    const base = `__${prefix}`;
    return untilNoConflict<string>(this.client, base, options, async (call) => {
      const last = await this.client.keys(prefix, { prefix: true, limit: 1, sort: { by: "key", order: "descending" }, ...call.options() });
      const number = last.keys[0] === undefined ? 0 : Number(last.keys[0].key.split("/").at(-1)) + 1;
      const key = `${prefix}/${String(number).padStart(NUMBER_DIGITS, "0")}`;
      const { succeeded } = await this.client
        .txn()
        .if(compare.modRevision(base, "<", last.revision + 1))
        .do(op.put(base, EMPTY as V), op.put(key, encoded as V))
        .commit(call.options());
      return succeeded ? key : CONFLICT;
    });
  }
}

/** Bytes bypass the codec, so this works for any value type. */
const EMPTY: unknown = new Uint8Array(0);
