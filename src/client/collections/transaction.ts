/** A collection inside one `stm` attempt. */

import { RecordExistsError } from "../concurrency/errors.ts";
import { InvalidUseError } from "../errors.ts";
import { checkOneLease } from "../leases/time-to-live.ts";
import { FLAG, OptionNames } from "../option-names.ts";
import type { WriteOptions } from "../stm/stm.ts";
import type { AnyTransaction } from "../stm/stm-scope.ts";
import { keyPath } from "../values/key-path.ts";
import { Readings, readingOf } from "../values/readings.ts";
import { written } from "../values/validation.ts";
import type { Services } from "./backfill.ts";
import { entriesWith, RANGE_NAMES } from "./key-range.ts";
import { listOf, partsIn } from "./layout.ts";
import { prepare } from "./prepared.ts";
import { idsInRange } from "./range-reads.ts";
import { RecordWrites } from "./record-writes.ts";
import type { Stored } from "./stored.ts";
import type { KeyParts, RecordRangeOptions } from "./types.ts";

export const WRITE_NAMES = { lease: true, ttlSeconds: true, keepLease: true } as const;
const WRITE_OPTIONS = new OptionNames<WriteOptions>(WRITE_NAMES);
const RANGE_OPTIONS = new OptionNames<RecordRangeOptions>({ ...RANGE_NAMES, limit: true, descending: FLAG });

export class RecordTransaction<T> {
  readonly #stored: Stored<T>;
  readonly #writes: RecordWrites<T>;
  readonly #readings = new Readings();

  /** `timeoutMs` limits a wait for a backfill. */
  constructor(services: Services<T>, transaction: AnyTransaction, timeoutMs?: number) {
    this.#stored = services.stored;
    this.#writes = new RecordWrites(services, transaction, timeoutMs);
  }

  get(id: KeyParts): Promise<T | undefined> {
    return this.#writes.scope.inOrder(async () => {
      const path = keyPath(...listOf(id));
      return this.#stored.hasId(await this.#writes.value(path), id) ? this.#get(path) : undefined;
    });
  }

  getBy(name: string, key: KeyParts): Promise<T | undefined> {
    return this.#writes.scope.inOrder(async () => {
      const index = this.#stored.layout.index(name, true);
      const id = await this.#writes.unique.find(index, entriesWith(index, key));
      return id === undefined ? undefined : this.#get(id);
    });
  }

  range(selection: RecordRangeOptions = {}): Promise<T[]> {
    return this.#writes.scope.inOrder(async () => {
      RANGE_OPTIONS.check("range", selection);
      const ids = await idsInRange(this.#writes, selection);
      return Promise.all(ids.map((id) => this.#get(id) as Promise<T>));
    });
  }

  create(record: T, options?: WriteOptions): Promise<T> {
    return this.#writes.scope.inOrder(async () => {
      checked("create", options);
      const prepared = prepare(this.#stored, record);
      await this.#writes.preload([prepared.id]);
      if (this.#stored.hasId(await this.#writes.value(prepared.id), prepared.parts))
        throw new RecordExistsError({ collection: this.#stored.layout.name, id: partsIn(prepared.id) });
      await this.#writes.put(prepared, options);
      return prepared.record;
    });
  }

  put(record: T, options?: WriteOptions): Promise<void> {
    return this.#writes.scope.inOrder(async () => {
      const whole = prepare(this.#stored, record);
      const reading = this.#readings.of(whole.id, record);
      const prepared = reading ? prepare(this.#stored, record, written(this.#stored.layout.codec, record, reading), whole.id) : whole;
      await this.#writes.put(prepared, checked("put", options));
    });
  }

  update(id: KeyParts, change: (record: T) => T, options?: WriteOptions): Promise<T | undefined> {
    return this.#writes.scope.inOrder(async () => {
      const path = keyPath(...listOf(id));
      const { lease, ttlSeconds, keepLease = (lease ?? ttlSeconds) === undefined } = checked("update", options) ?? {};
      await this.#writes.preload([path]);
      const stored = await this.#writes.value(path);
      if (stored === undefined || !this.#stored.hasId(stored, id)) return undefined;
      const record = await this.#writes.update(path, stored, this.#stored.decode(path, stored), change, { lease, ttlSeconds, keepLease });
      if (record === undefined) throw new InvalidUseError("the function of update must return the new record");
      this.#readings.note(path, readingOf(this.#stored.layout.codec, (await this.#writes.value(path)) as Uint8Array, record));
      return record;
    });
  }

  delete(id: KeyParts): Promise<boolean> {
    return this.#writes.scope.inOrder(async () => {
      const path = keyPath(...listOf(id));
      await this.#writes.preload([path], false);
      const stored = await this.#writes.value(path);
      if (stored !== undefined && !this.#stored.hasId(stored, id)) return false;
      this.#readings.note(path, undefined);
      return this.#writes.delete(path);
    });
  }

  async #get(id: string): Promise<T | undefined> {
    const stored = await this.#writes.value(id);
    if (stored === undefined) return undefined;
    const record = this.#stored.decode(id, stored);
    this.#readings.note(id, readingOf(this.#stored.layout.codec, stored, record));
    return record;
  }
}

function checked(call: string, options: WriteOptions | undefined): WriteOptions | undefined {
  WRITE_OPTIONS.check(call, options);
  checkOneLease(options);
  return options;
}
