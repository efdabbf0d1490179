/**
 * Plays a random stream of requests on the store and on the naive model and compares everything
 * that comes back. Batches, prefetches, long reads, compaction slices and restarts happen in
 * between, all from one seed.
 */

import { EncodedRange, KeyValue, RangeResponse, type ResponseHeader, type TxnRequest } from "../../src/api/index.ts";
import { type KeyString, keyStringOf } from "../../src/base/bytes/bytes.ts";
import { EtcdError } from "../../src/base/errors.ts";
import type { LeaseId } from "../../src/base/ids.ts";
import { type Random, seededRandom } from "../../src/base/random.ts";
import {
  checkDeleteRange,
  checkPut,
  checkRange,
  checkTxn,
  type LeaseView,
  type MvccEvent,
  MvccStore,
  type Prepared,
  type SavedIndex,
  type WriteOutcome,
} from "../../src/mvcc/index.ts";
import { rowKeyFrom } from "../../src/mvcc/rows/revision.ts";
import { type Backend, type BackendBatch, createBatch } from "../../src/storage/backend/index.ts";
import { wholeRange } from "./encoded-range.ts";
import { FakeBackend } from "./fake-backend.ts";
import { prefetch } from "./mvcc-harness.ts";
import { ModelError, type ModelEvent, MvccModel } from "./mvcc-model.ts";
import { AWKWARD_KEYS, isReadOnly, RequestMaker } from "./mvcc-requests.ts";
import { checkIndex } from "./tree-check.ts";

export interface TwinOptions {
  readonly seed: number;
  readonly steps: number;
  readonly keys?: readonly string[];
  readonly cacheBytesMax?: number;
  /** An empty one; by default a fake one that counts. */
  readonly backend?: Backend;
  /** Relative weights of the kinds of steps. */
  readonly weights?: Partial<Record<Step, number>>;
}

type Step =
  | "put"
  | "delete"
  | "txn"
  | "deleteKeys"
  | "range"
  | "slowRange"
  | "readTxn"
  | "history"
  | "compact"
  | "compactSlice"
  | "hash"
  | "write"
  | "saveIndex"
  | "restart";

const WEIGHTS: Record<Step, number> = {
  put: 30,
  delete: 8,
  txn: 22,
  deleteKeys: 1,
  range: 22,
  slowRange: 3,
  readTxn: 5,
  history: 2,
  compact: 1,
  compactSlice: 4,
  hash: 1,
  write: 8,
  saveIndex: 0,
  restart: 0.15,
};

const OPS_MAX = 10;
const LEASES = [1n, 7n, -3n, 2n ** 62n];
const KNOWN_LEASES = new Set([1n, 7n, -3n]);

/**
 * A plain copy to compare: bytes as text, the wire form checked against the fields and left out.
 */
export function plain(value: unknown): unknown {
  if (value instanceof Uint8Array) return Buffer.from(value.buffer, value.byteOffset, value.byteLength).toString("latin1");
  if (typeof value === "bigint") return `${value}n`;
  if (Array.isArray(value)) return value.map(plain);
  if (typeof value !== "object" || value === null) return value;
  const copy: Record<string, unknown> = {};
  for (const [name, member] of Object.entries(value)) {
    if (name !== "wire") copy[name] = plain(member);
    else if (member !== undefined) checkWire(value as KeyValue);
  }
  return copy;
}

/** The answer without what only a cluster has. */
export function comparable(answer: object): string {
  const strip = (value: unknown): unknown => {
    if (Array.isArray(value)) return value.map(strip);
    if (typeof value !== "object" || value === null) return value;
    const copy: Record<string, unknown> = {};
    for (const [name, member] of Object.entries(value)) {
      // No header and an empty one are the same in JSON.
      copy[name] = name === "header" ? ((member as ResponseHeader | null)?.revision ?? 0) : strip(member);
    }
    return copy;
  };
  return JSON.stringify(strip(plain(answer)));
}

function checkWire(kv: KeyValue): void {
  const fields = Buffer.from(KeyValue.encode({ ...kv, wire: undefined }));
  if (kv.wire === undefined || !fields.equals(kv.wire)) throw new Error("the wire form of a pair does not say what its fields say");
}

/** What a client makes of an answer. */
function decoded(answer: RangeResponse | undefined): RangeResponse | undefined {
  if (!(answer instanceof EncodedRange)) return answer;
  const bytes = Buffer.concat(answer.lentPieces);
  answer.release();
  const response = RangeResponse.decode(bytes);
  if (!bytes.equals(RangeResponse.encode(response))) throw new Error("the wire form of an answer is not what its fields give");
  return response;
}

/** Runs a function and returns what it gave or which refusal it threw. */
function outcome(run: () => unknown): unknown {
  try {
    return run();
  } catch (error) {
    return refusal(error);
  }
}

function refusal(error: unknown): unknown {
  if (error instanceof ModelError) return { refused: error.message };
  if (EtcdError.is(error)) return { refused: error.reason };
  throw error;
}

async function outcomeOf(run: () => Promise<unknown>): Promise<unknown> {
  try {
    return await run();
  } catch (error) {
    return refusal(error);
  }
}

class Mismatch extends Error {}

export class MvccTwin {
  readonly #random: Random;
  readonly #options: TwinOptions;
  readonly #backend: Backend;
  readonly #fake = new FakeBackend();
  readonly #model = new MvccModel();
  readonly #maker: RequestMaker;
  readonly #leases: LeaseView = {
    exists: (id: LeaseId) => KNOWN_LEASES.has(id),
    leaseOf: (key) => (this.#attachments.get(key) ?? 0n) as LeaseId,
  };
  readonly #attachments = new Map<string, bigint>();
  #store: MvccStore | undefined;
  #batch = createBatch();
  /** Batches executed but not written. */
  #unwritten: BackendBatch[] = [];
  #slow: { promise: Promise<unknown>; expected: string; what: unknown }[] = [];
  /** The index as of some moment; it is told from the store later, when more has happened. */
  #saving: (Omit<SavedIndex, "rowsFrom"> & { readonly of: MvccStore }) | undefined;
  #saved: SavedIndex | undefined;
  #now = 0;
  steps = 0;
  readonly counts: Record<string, number> = {};

  constructor(options: TwinOptions) {
    this.#options = options;
    this.#backend = options.backend ?? this.#fake;
    this.#random = seededRandom(options.seed);
    this.#maker = new RequestMaker(this.#random, { keys: options.keys ?? AWKWARD_KEYS, leases: LEASES, fatalToReference: true });
  }

  get store(): MvccStore {
    if (this.#store === undefined) throw new Error("not open");
    return this.#store;
  }

  /** Throws at the first difference, naming seed and step. */
  async run(): Promise<void> {
    await this.#open();
    try {
      for (; this.steps < this.#options.steps; this.steps += 1) await this.#step();
      await this.#settle();
      await this.#restart();
      this.#compareState();
    } catch (error) {
      throw new Error(`seed ${this.#options.seed}, step ${this.steps}: ${(error as Error).message}`, { cause: error });
    }
  }

  async #open(saved?: SavedIndex): Promise<void> {
    const attachments = new Map<string, bigint>();
    this.#store = await MvccStore.open({
      backend: this.#backend,
      saved,
      cacheBytesMax: this.#options.cacheBytesMax ?? 6000,
      pieceBytes: 200,
      onBlockingRead: () => {
        throw new Mismatch("a write read a row that was not prefetched");
      },
      yieldNow: () => new Promise((resolve) => setImmediate(resolve)),
      // Time flies: every look at the clock is a slice's end.
      nowMs: () => {
        this.#now += 3;
        return this.#now;
      },
      onAttachments: (all) => {
        for (const [key, lease] of all) attachments.set(key, lease);
      },
    });
    this.#store.useLessor(this.#leases);
    this.#same("attachments", [...attachments].sort(), [...this.#attachments].sort());
  }

  #same(what: string, actual: unknown, expected: unknown): void {
    const a = JSON.stringify(plain(actual));
    const b = JSON.stringify(plain(expected));
    if (a !== b) throw new Mismatch(`${what}\n  store ${a}\n  model ${b}`);
  }

  #compareState(): void {
    const { store } = this;
    const model = this.#model;
    this.#same(
      "state",
      { revision: store.revision, compactRevision: store.compactRevision },
      { revision: model.revision, compactRevision: model.compactRevision },
    );
  }

  async #step(): Promise<void> {
    const weights = { ...WEIGHTS, ...this.#options.weights };
    const kinds = Object.keys(weights) as Step[];
    let dice = this.#random.below(Math.round(kinds.reduce((sum, kind) => sum + weights[kind], 0) * 100)) / 100;
    let chosen: Step = "put";
    for (const kind of kinds) {
      chosen = kind;
      dice -= weights[kind];
      if (dice < 0) break;
    }
    this.counts[chosen] = (this.counts[chosen] ?? 0) + 1;
    await this.#do(chosen);
    this.#compareState();
  }

  async #do(step: Step): Promise<void> {
    const { store } = this;
    const model = this.#model;
    switch (step) {
      case "put": {
        const request = this.#maker.put();
        await this.#write(
          request,
          () => {
            checkPut(request);
            return store.put(request, this.#leases, this.#batch);
          },
          undefined,
          () => {
            model.checkPut(request);
            return model.put(request, KNOWN_LEASES);
          },
        );
        return;
      }
      case "delete": {
        const request = this.#maker.deleteRange();
        await this.#write(
          request,
          () => {
            checkDeleteRange(request);
            return store.deleteRange(request, this.#batch);
          },
          () => {
            checkDeleteRange(request);
            return store.prepareDeleteRange(request, { isAnswered: true });
          },
          () => {
            model.checkDeleteRange(request);
            return model.deleteRange(request);
          },
        );
        return;
      }
      case "txn": {
        const request = this.#maker.txn(model.revision);
        await this.#write(
          request,
          () => {
            checkTxn(request, OPS_MAX);
            return store.txn(request, this.#leases, this.#batch);
          },
          () => {
            checkTxn(request, OPS_MAX);
            return store.prepareTxn(request, this.#leases, { isAnswered: true });
          },
          () => {
            model.checkTxn(request, OPS_MAX);
            return model.txn(request, KNOWN_LEASES);
          },
        );
        return;
      }
      case "deleteKeys": {
        const keys = [...new Set([this.#maker.key(), this.#maker.key(), this.#maker.key()])].sort();
        await this.#write(
          keys,
          () => store.deleteKeys(keys as KeyString[], this.#batch),
          () => store.prepareDeleteKeys(keys as KeyString[], { isAnswered: true }),
          () => ({ response: undefined, ...model.deleteKeys(keys) }),
        );
        return;
      }
      case "range":
        await this.#range();
        return;
      case "slowRange": {
        // Started now, finished some steps later: it must not notice.
        const request = this.#maker.range(model.revision);
        const checked = outcome(() => this.#model.checkRange(request));
        if (checked !== undefined) return;
        const expected = JSON.stringify(plain(outcome(() => this.#model.range(request))));
        const encoded = this.steps % 2 === 0;
        this.#slow.push({ promise: outcomeOf(() => wholeRange(store, request, encoded)), expected, what: request });
        if (this.#slow.length > 3) await this.#settleSlow();
        return;
      }
      case "readTxn":
        await this.#readTxn();
        return;
      case "history":
        await this.#history();
        return;
      case "compact": {
        const revision = this.#random.chance({ of: 1, outOf: 10 })
          ? model.revision + 1 - this.#random.below(3)
          : model.revision - this.#random.below(30);
        this.#same(
          `compact ${revision}`,
          outcome(() => store.compact({ revision }, this.#batch)),
          outcome(() => model.compact(revision)),
        );
        return;
      }
      case "compactSlice": {
        await this.#writeAll();
        const batch = createBatch();
        const done = await store.compactSlice(() => batch, this.#random.chance({ of: 1, outOf: 3 }) ? 1 : 1 + this.#random.below(60));
        this.#same("pending", store.compactionPending, !done);
        await this.#backend.write(batch);
        store.written(batch);
        return;
      }
      case "hash":
        await this.#hash();
        return;
      case "write":
        await this.#writeSome();
        return;
      case "saveIndex":
        await this.#saveIndex();
        return;
      case "restart":
        await this.#settle();
        await this.#restart();
        return;
    }
  }

  async #write(
    request: unknown,
    store: () => WriteOutcome<unknown>,
    long: (() => Promise<Prepared<unknown>>) | undefined,
    model: () => { response: unknown; events: ModelEvent[] },
  ): Promise<void> {
    if (long !== undefined && this.#random.chance({ of: 1, outOf: 4 })) {
      const done = await this.#writeLong(long);
      await this.#compareWrite(request, this.store.revision - (done.changed ? 1 : 0), done.outcome, outcome(model));
      return;
    }
    const { prefetcher } = this.store;
    if (!Array.isArray(request) && !prefetcher.holdNow(request as TxnRequest, true)) {
      prefetcher.release();
      this.counts.prefetch = (this.counts.prefetch ?? 0) + 1;
      await prefetch(this.store, [request as TxnRequest]);
    }
    const before = this.store.revision;
    const actual = outcome(store);
    const expected = outcome(model);
    this.#attach((actual as Partial<WriteOutcome<unknown>>).events ?? []);
    prefetcher.release();
    await this.#compareWrite(request, before, actual, expected);
  }

  /** In slices. Until it is committed everybody sees the state before it, which is the model's. */
  async #writeLong(long: () => Promise<Prepared<unknown>>): Promise<{ outcome: unknown; changed: boolean }> {
    this.counts.long = (this.counts.long ?? 0) + 1;
    let prepared: unknown;
    const work = outcomeOf(async () => await long()).then((result) => {
      prepared = result;
    });
    for (let n = 0; prepared === undefined || n < 2; n += 1) {
      const look = this.#random.below(8);
      if (look < 5) await this.#range();
      else if (look === 5) await this.#readTxn();
      else if (look === 6) await this.#history();
      else await this.#hash();
      this.#compareState();
    }
    await work;
    if (typeof prepared === "object" && prepared !== null && "refused" in prepared) return { outcome: prepared, changed: false };
    const { batch, commit } = prepared as Prepared<unknown>;
    // What was executed before lies in batches before it.
    this.#unwritten.push(this.#batch, batch);
    this.#batch = createBatch();
    const { response, events, revision } = commit();
    this.#attach(events);
    return { outcome: { response, events: [...events], revision }, changed: events.length > 0 };
  }

  async #compareWrite(request: unknown, before: number, actual: unknown, expected: unknown): Promise<void> {
    if (typeof actual !== "object" || actual === null || "refused" in actual) {
      this.#same(`request ${JSON.stringify(plain(request))}`, actual, expected);
      return;
    }
    const { response, events, revision } = actual as WriteOutcome<unknown>;
    const wanted = expected as { response: unknown; events: ModelEvent[] };
    this.#same(`request ${JSON.stringify(plain(request))}`, response, wanted.response);
    this.#same("revision", revision, this.#model.revision);
    if (events.length > 0 && revision !== before + 1) throw new Mismatch("a change takes one revision");
    await this.#compareEvents(events, wanted.events);
  }

  /** As the lessor does, in the step that makes the changes visible. */
  #attach(events: Iterable<WriteOutcome<unknown>["events"][number]>): void {
    for (const { type, key, kv } of events) {
      if (type === "put" && kv.lease !== 0n) this.#attachments.set(key, kv.lease);
      else this.#attachments.delete(key);
    }
  }

  /**
   * Events with their previous pairs looked up. Where the pair is compacted by now the store may
   * say so.
   */
  async #compareEvents(events: readonly MvccEvent[], expected: readonly ModelEvent[]): Promise<void> {
    const positions = events.map(({ kv, previous }) => (kv.modRevision - 1 < this.#model.compactRevision ? undefined : previous));
    const rows = (await this.store.rowsAt(positions.filter((position) => position !== undefined))).values();
    const seen = events.map(({ type, kv, key }, i) => {
      if (plain(kv.key) !== key) throw new Mismatch("an event names its key twice differently");
      const position = positions[i];
      const prevKv = position && rows.next().value;
      this.#same("a previous pair that is in memory", (position && this.store.rowNow(position)) ?? prevKv, prevKv);
      return { type, kv, prevKv };
    });
    const wanted = expected.map((event) =>
      event.kv.modRevision - 1 < this.#model.compactRevision ? { ...event, prevKv: undefined } : event,
    );
    this.#same("events", seen, wanted);
  }

  #modelRange(request: Parameters<MvccModel["range"]>[0]): unknown {
    this.#model.checkRange(request);
    return this.#model.range(request);
  }

  async #range(): Promise<void> {
    const { store } = this;
    const request = this.#maker.range(this.#model.revision);
    const expected = outcome(() => this.#modelRange(request));
    const what = `range ${JSON.stringify(plain(request))}`;
    const now = outcome(() => {
      checkRange(request);
      return store.reads.rangeNow(request);
    });
    if (now !== undefined) this.#same(what, now, expected);
    else this.counts["not now"] = (this.counts["not now"] ?? 0) + 1;
    const encodedNow = outcome(() => {
      checkRange(request);
      const answer = store.reads.rangeNow(request, true);
      if (answer instanceof EncodedRange) this.counts["encoded now"] = (this.counts["encoded now"] ?? 0) + 1;
      return decoded(answer);
    });
    if (encodedNow !== undefined) this.#same(`encoded ${what}`, encodedNow, expected);
    for (const encoded of [false, true]) {
      const later = await outcomeOf(async () => {
        checkRange(request);
        return decoded(await wholeRange(store, request, encoded));
      });
      this.#same(encoded ? `encoded ${what}` : what, later, expected);
    }
  }

  async #readTxn(): Promise<void> {
    const { store } = this;
    const request = this.#maker.txn(this.#model.revision);
    for (const ops of [request.success, request.failure]) ops.splice(0, ops.length, ...ops.filter((op) => op.requestRange !== undefined));
    if (!isReadOnly(request)) throw new Error("not a read-only transaction");
    const expected = outcome(() => {
      this.#model.checkTxn(request, OPS_MAX);
      return this.#model.txn(request, KNOWN_LEASES).response;
    });
    const what = `read-only txn ${JSON.stringify(plain(request))}`;
    const now = outcome(() => {
      checkTxn(request, OPS_MAX);
      return store.reads.readOnlyTxnNow(request);
    });
    if (now !== undefined) this.#same(what, now, expected);
    const later = await outcomeOf(async () => {
      checkTxn(request, OPS_MAX);
      return await store.reads.readOnlyTxn(request);
    });
    this.#same(what, later, expected);
  }

  async #history(): Promise<void> {
    const { store } = this;
    const model = this.#model;
    const from = Math.max(0, model.revision - this.#random.below(40));
    const upTo = from + this.#random.below(30);
    const expected = outcome(() => model.history(from, upTo));
    const key = from % 2 === 0 ? undefined : (this.#maker.key() as KeyString);
    const limits = { revisionsMax: 1 + this.#random.below(10), bytesMax: 1 + this.#random.below(500), key };
    const events: MvccEvent[] = [];
    for (let next = from; next <= Math.min(upTo, model.revision);) {
      const page = await outcomeOf(async () => await store.history(next, upTo, limits));
      if (page !== null && typeof page === "object" && "refused" in page) {
        this.#same(`history ${from} to ${upTo}`, page, expected);
        return;
      }
      const { events: some, next: after } = page as Awaited<ReturnType<MvccStore["history"]>>;
      if (after <= next) throw new Mismatch("a page of history has at least one revision");
      if (new Set(some.map((event) => event.kv.modRevision)).size > limits.revisionsMax) throw new Mismatch("too many revisions in a page");
      events.push(...some);
      next = after;
    }
    if (!Array.isArray(expected)) {
      if (from <= model.revision) throw new Mismatch(`history ${from} to ${upTo} should have been refused`);
      return;
    }
    await this.#compareEvents(
      events,
      (expected as ModelEvent[]).filter((event) => key === undefined || keyStringOf(event.kv.key) === key),
    );
  }

  async #hash(): Promise<void> {
    const model = this.#model;
    const revision = this.#random.below(5) === 0 ? this.#random.below(4) - 1 : Math.max(0, model.revision + 1 - this.#random.below(30));
    const expected = outcome(() => model.hash(revision));
    const actual = await outcomeOf(async () => await this.store.hashByRevision(revision));
    // What a compaction hashes is known when its physical part is done, and until then computed
    // like any other.
    if (this.store.compactionPending) return;
    this.#same(`hash ${revision}`, actual, expected);
  }

  // -- batches ------------------------------------------------------------------------------------------------------------------------------

  async #writeSome(): Promise<void> {
    this.#unwritten.push(this.#batch);
    this.#batch = createBatch();
    const count = this.#random.below(this.#unwritten.length + 1);
    for (let i = 0; i < count; i += 1) {
      const batch = this.#unwritten.shift();
      if (batch === undefined) return;
      await this.#backend.write(batch);
      this.store.written(batch);
    }
  }

  async #writeAll(): Promise<void> {
    this.#unwritten.push(this.#batch);
    this.#batch = createBatch();
    for (const batch of this.#unwritten) {
      await this.#backend.write(batch);
      this.store.written(batch);
    }
    this.#unwritten = [];
  }

  async #settleSlow(): Promise<void> {
    for (const { promise, expected, what } of this.#slow) {
      const answer = await promise;
      // Sent only now: what was written since must not show in it.
      const actual = JSON.stringify(plain(answer instanceof EncodedRange ? decoded(answer) : answer));
      if (actual !== expected) throw new Mismatch(`slow range ${JSON.stringify(plain(what))}\n  store ${actual}\n  model ${expected}`);
    }
    this.#slow = [];
  }

  async #settle(): Promise<void> {
    await this.#settleSlow();
    await this.#writeAll();
  }

  async #restart(): Promise<void> {
    const finish = this.#random.chance({ of: 1, outOf: 2 });
    while (finish && this.store.compactionPending) {
      const batch = createBatch();
      await this.store.compactSlice(() => batch, 100);
      await this.#backend.write(batch);
      this.store.written(batch);
    }
    checkIndex(this.store);
    const { bytesInUse, keyCount } = this.store;
    this.#same("keys", keyCount, this.#model.keyCount);
    if (!this.store.compactionPending) this.#same("bytes", bytesInUse, this.#model.bytesInUse);
    await this.#openAgain();
    this.#model.restart();
    this.#same("after a restart", { bytesInUse: this.store.bytesInUse, keyCount: this.store.keyCount }, { bytesInUse, keyCount });
    checkIndex(this.store);
    // What it left out is as it was written, and all there.
    await this.store.readUnread({ turn: () => Promise.resolve() });
    checkIndex(this.store);
  }

  async #openAgain(): Promise<void> {
    const saved = this.#saved;
    if (saved === undefined) return this.#open();
    await this.#open(saved);
    this.counts.savedIndex = (this.counts.savedIndex ?? 0) + 1;
  }

  async #saveIndex(): Promise<void> {
    const { store } = this;
    const saving = this.#saving;
    this.#saving = undefined;
    if (saving?.of === store) {
      const blocks: Uint8Array[] = [];
      for await (const block of saving.blocks) blocks.push(block);
      const { revision, bytesInUse } = saving;
      this.#saved = { revision, bytesInUse, rowsFrom: rowKeyFrom(revision + 1), blocks: replay(blocks) };
    } else {
      const { revision, bytesInUse } = store;
      this.#saving = { of: store, revision, bytesInUse, blocks: store.saveIndex(revision, this.#leases) };
    }
  }
}

/** Can be read again and again. */
function replay(blocks: readonly Uint8Array[]): AsyncIterable<Uint8Array> {
  return {
    async *[Symbol.asyncIterator]() {
      yield* blocks;
    },
  };
}
