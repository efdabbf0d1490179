/**
 * Registers an index and completes it: first the records from before it, then those that programs
 * without it have written. All progress is stored, so any process continues after a crash.
 */
import { isRpcError } from "../../../api/index.ts";
import { EMPTY_BYTES, utf8Bytes, utf8Text } from "../../../base/bytes/bytes.ts";
import { Deadline } from "../../deadline.ts";
import { isDeadlineExceeded } from "../../errors.ts";
import { compare, op } from "../../txn.ts";
import { warnOnce } from "../../warning.ts";
import { IndexNotReadyError } from "../errors.ts";
import type { WaitOptions } from "../session.ts";
import type { AnyTransaction } from "../stm-scope.ts";
import { Batches } from "./batches.ts";
import type { Index } from "./layout.ts";
import { DUPLICATES_MAX, duplicateIn, RecordWrites } from "./record-writes.ts";
import type { Stored } from "./stored.ts";

const WAIT_MS = 15_000;

export class Backfill<T> {
  readonly #stored: Stored<T>;
  readonly #running = new Map<Index<T>, Promise<void>>();
  #mayWrite = true;

  constructor(stored: Stored<T>) {
    this.#stored = stored;
  }

  /** Completes the index in the background. The next use tries again if that fails. */
  readonly start = (index: Index<T>): void => {
    if (!this.#mayWrite || this.#running.has(index)) return;
    this.run(index).catch((error: unknown) => {
      if (isRpcError(error, "permission-denied")) this.#mayWrite = false;
      else if (!this.#stored.client.closed) this.#warn(index, `its backfill has stopped until its next use: ${error}`);
    });
  };

  run(index: Index<T>): Promise<void> {
    const running = this.#running.get(index) ?? this.#complete(index).finally(() => this.#running.delete(index));
    this.#running.set(index, running);
    return running;
  }

  /** For a read. The backfill continues after its timeout. @throws IndexNotReadyError */
  async wait(index: Index<T>, { timeoutMs = WAIT_MS, signal }: WaitOptions): Promise<void> {
    const deadline = new Deadline(this.#stored.client.clock, timeoutMs, signal);
    try {
      await deadline.race(this.run(index));
    } catch (cause) {
      const isNotReady = isDeadlineExceeded(deadline.error) || isRpcError(cause, "permission-denied");
      throw isNotReady ? new IndexNotReadyError({ collection: this.#stored.layout.name, index: index.name }, { cause }) : cause;
    } finally {
      deadline.done();
    }
  }

  /** Empties the index, and registers it for a backfill from the start. */
  async reset(index: Index<T>, options: WaitOptions): Promise<void> {
    const emptied = [index.entries, index.skipped, index.duplicates].map((folder) => op.delete(folder, { prefix: true }));
    await this.#stored.client
      .txn()
      .do(...emptied, op.put(index.registration, EMPTY_BYTES), op.put(index.pending, EMPTY_BYTES))
      .commit(options);
  }

  /** @throws DuplicateError with the first duplicates that the backfill has found, if they still exist */
  async requireNoDuplicates(index: Index<T>, options: WaitOptions): Promise<void> {
    const { client } = this.#stored;
    for (let more = index.isUnique; more;) {
      const marks = await client.keys(index.duplicates, { ...options, prefix: true, limit: DUPLICATES_MAX });
      const groups: string[][] = [];
      for (const { key, modRevision } of marks.keys) {
        const { keys } = await client.keys(index.entries + key.slice(index.duplicates.length), {
          ...options,
          prefix: true,
          limit: DUPLICATES_MAX,
        });
        if (keys.length > 1) groups.push(keys.map((entry) => entry.key));
        else
          await client
            .txn()
            .if(compare.modRevision(key, "=", modRevision))
            .do(op.delete(key))
            .commit(options);
      }
      if (groups.length > 0) throw duplicateIn(this.#stored, index, groups);
      more = marks.more;
    }
  }

  async #complete(index: Index<T>): Promise<void> {
    const batches = new Batches(this.#stored.client, undefined);
    for (let isDone = false; !isDone;) {
      const step = await batches.next((transaction, size) => this.#step(index, transaction, size));
      if (step.hasDuplicates) this.#warn(index, "several records have the same key; indexed() lists them");
      isDone = step.isDone;
    }
    const { client, triedUpTo } = this.#stored;
    const { keys, revision } = await client.keys(index.skipped, {
      prefix: true,
      limit: 1,
      minModRevision: this.#stored.untriedFrom(index),
    });
    for (let after: string | undefined = keys.length > 0 ? "" : undefined; after !== undefined;) {
      const last: string = after;
      after = await batches.next((transaction, size) => this.#retrySkipped(index, transaction, last, size));
    }
    triedUpTo.set(index, revision);
  }

  /** Returns the ID after which to continue. */
  async #retrySkipped(index: Index<T>, transaction: AnyTransaction, after: string, size: number): Promise<string | undefined> {
    const writes = new RecordWrites(this.#stored, transaction, () => undefined);
    if ((await writes.scope.read(index.registration)).stored === undefined) return undefined;
    const { ids, more } = await this.#idsAfter(writes, index.skipped, after, size);
    for (const id of ids) {
      const { stored } = await writes.current(id);
      if (stored !== undefined && typeof this.#stored.placeOf(index, id, stored) === "object") {
        this.#warn(index, "it lacks records that the schema rejects; a page of the whole index lists them");
        continue;
      }
      await writes.reindex(index, id);
      writes.scope.delete(index.skipped + id);
    }
    return more ? ids.at(-1) : undefined;
  }

  async #idsAfter({ scope }: RecordWrites<T>, folder: string, after: string, limit: number): Promise<{ ids: string[]; more: boolean }> {
    const [from, end] = [`${folder}${after}\0`, `${folder.slice(0, -1)}0`];
    const { keys, more } = await scope.attempt.peek((options) => this.#stored.client.keys(from, { ...options, end, limit }));
    return { ids: keys.map(({ key }) => key.slice(folder.length)), more };
  }

  /** It ends once a batch has taken all pending records, because new ones may never stop. */
  async #step(index: Index<T>, transaction: AnyTransaction, size: number): Promise<{ isDone: boolean; hasDuplicates: boolean }> {
    const writes = new RecordWrites(this.#stored, transaction, () => undefined);
    const { scope } = writes;
    const [registration, progress] = await Promise.all([scope.read(index.registration), scope.read(index.pending)]);
    if (registration.stored === undefined) {
      scope.put(index.registration, EMPTY_BYTES);
      scope.put(index.pending, EMPTY_BYTES);
      return { isDone: false, hasDuplicates: false };
    }
    // A record that appears meanwhile is no conflict: its writer has seen the registration.
    const folder = progress.stored === undefined ? index.pending : this.#stored.layout.records;
    const { ids, more } = await this.#idsAfter(writes, folder, utf8Text(progress.stored ?? EMPTY_BYTES), size);
    await Promise.all(ids.map((id) => writes.current(id)));
    let hasDuplicates = false;
    for (const id of ids) {
      hasDuplicates = (await writes.reindex(index, id)) || hasDuplicates;
      if (progress.stored === undefined) scope.delete(index.pending + id);
    }
    if (progress.stored === undefined) return { isDone: !more, hasDuplicates };
    if (more) scope.put(index.pending, utf8Bytes(ids.at(-1) as string));
    else scope.delete(index.pending);
    return { isDone: false, hasDuplicates };
  }

  #warn(index: Index<T>, problem: string): void {
    warnOnce("HOLDFAST_INDEX", `index ${index.name} of the collection ${this.#stored.layout.name}: ${problem}`);
  }
}
