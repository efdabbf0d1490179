/** A collection inside one `stm` attempt. */
import { InvalidUseError } from "../../errors.ts";
import { keyPath } from "../../key-path.ts";
import { OptionNames } from "../../option-names.ts";
import { checkOneLease } from "../../time-to-live.ts";
import type { WriteOptions } from "../stm.ts";
import type { AnyTransaction } from "../stm-scope.ts";
import type { Backfill } from "./backfill.ts";
import { listOf } from "./layout.ts";
import { duplicateIn, RecordWrites, returned } from "./record-writes.ts";
import type { Stored } from "./stored.ts";
import type { KeyParts } from "./types.ts";

export const WRITE_NAMES = { lease: true, ttlSeconds: true, keepLease: true } as const;
const WRITE_OPTIONS = new OptionNames<WriteOptions>(WRITE_NAMES);
/** Each pending record takes one of the transaction's 128 comparisons. */
const PENDING_MAX = 16;

export class RecordTransaction<T> {
  readonly #stored: Stored<T>;
  readonly #backfill: Backfill<T>;
  readonly #writes: RecordWrites<T>;

  constructor(stored: Stored<T>, backfill: Backfill<T>, transaction: AnyTransaction) {
    this.#stored = stored;
    this.#backfill = backfill;
    this.#writes = new RecordWrites(stored, transaction, backfill.start);
  }

  get(id: KeyParts): Promise<T | undefined> {
    return this.#writes.scope.inOrder(() => this.#get(keyPath(...listOf(id))));
  }

  getBy(name: string, key: KeyParts): Promise<T | undefined> {
    return this.#writes.scope.inOrder(async () => {
      const { layout } = this.#stored;
      const { scope } = this.#writes;
      const index = layout.index(name, true);
      const same = index.entriesWith(key);
      const registration = await scope.read(index.registration);
      const waiting = await scope.attempt.peek((options) => this.#stored.waiting(index, PENDING_MAX, options));
      if (registration.stored === undefined || waiting === undefined) {
        await this.#backfill.wait(index, { signal: scope.attempt.signal });
        throw scope.attempt.restart();
      }
      // The marks are read so that a new one is a conflict.
      const [entries] = await Promise.all([scope.keys(same), scope.firstKeys(index.pending, 1), scope.firstKeys(index.skipped, 1)]);
      if (waiting.length > 0) this.#backfill.start(index);
      for (const id of waiting.filter((one) => !scope.hasWritten(layout.records + one))) {
        const { stored } = await scope.read(layout.records + id);
        if (stored !== undefined && this.#stored.placeOf(index, id, stored) === same + id) entries.push(same + id);
      }
      if (entries.length > 1) throw duplicateIn(this.#stored, index, [entries]);
      return entries[0] === undefined ? undefined : this.#get(index.split(entries[0])[1]);
    });
  }

  put(record: T, options?: WriteOptions): Promise<void> {
    return this.#writes.scope.inOrder(async () => void (await this.#writes.put(record, checked("put", options))));
  }

  update(id: KeyParts, change: (record: T) => T, options?: WriteOptions): Promise<T | undefined> {
    return this.#writes.scope.inOrder(async () => {
      const path = keyPath(...listOf(id));
      const { lease, ttlSeconds, keepLease = (lease ?? ttlSeconds) === undefined } = checked("update", options) ?? {};
      const { stored } = await this.#writes.scope.read(this.#stored.layout.records + path);
      if (stored === undefined) return undefined;
      const record = await this.#writes.update(path, stored, this.#stored.decode(path, stored), change, { lease, ttlSeconds, keepLease });
      if (record === undefined) throw new InvalidUseError("the function of update must return the new record");
      return record;
    });
  }

  delete(id: KeyParts): Promise<boolean> {
    return this.#writes.scope.inOrder(() => this.#writes.delete(keyPath(...listOf(id))));
  }

  async #get(id: string): Promise<T | undefined> {
    const { stored } = await this.#writes.scope.read(this.#stored.layout.records + id);
    if (stored !== undefined) returned.add(stored);
    return stored && this.#stored.decode(id, stored);
  }
}

function checked(call: string, options: WriteOptions | undefined): WriteOptions | undefined {
  WRITE_OPTIONS.check(call, options);
  checkOneLease(options);
  return options;
}
