/** Random requests whose keys and values vary in the ways that matter to the store's files. */
import * as api from "../../../src/api/index.ts";
import type { Random } from "../../../src/base/random.ts";
import { noise, putOp } from "../../bench/large/requests.ts";

const SOURCE_BYTES = 1 << 20;
/** Incompressible, compressible, and very compressible. */
const SOURCES = [
  Buffer.concat(Array.from({ length: 16 }, () => noise(SOURCE_BYTES / 16))),
  Buffer.alloc(SOURCE_BYTES, Array.from({ length: 9000 }, (_, i) => `"name${i % 83}":${(i * i) % 997}`).join()),
  Buffer.alloc(SOURCE_BYTES),
];

export class StorageRequests {
  /** The caller keeps these up to date. */
  revision = 1;
  compacted = 0;
  readonly leases: bigint[] = [];
  readonly #random: Random;

  constructor(random: Random) {
    this.#random = random;
  }

  pick<Item>(items: readonly Item[]): Item {
    return items[this.#random.below(items.length)] as Item;
  }

  /** A revision after the compacted one, if there is one. */
  pastRevision(): number {
    return this.revision - this.#random.below(Math.max(1, this.revision - this.compacted));
  }

  put(): api.PutRequest {
    const value = this.#value(this.pick([1, 50, 700, 700, 6000, 40_000, this.pick([300, 300, SOURCE_BYTES / 4])]));
    return api.PutRequest.create({ key: this.#key(), value, lease: this.#lease(), prevKv: this.pick([true, false]) });
  }

  range(): api.RangeRequest {
    const revision = this.pick([0, 0, this.pastRevision(), this.compacted, this.compacted - 1]);
    return api.RangeRequest.create({ ...this.#keys(), revision, limit: this.pick([0, 5]) });
  }

  deleteRange(): api.DeleteRangeRequest {
    return api.DeleteRangeRequest.create({ ...this.#keys(), prevKv: this.pick([true, false]) });
  }

  txn(): api.TxnRequest {
    const operation = (): api.RequestOp =>
      api.RequestOp.create(
        this.pick([{ requestPut: this.put() }, { requestRange: this.range() }, { requestDeleteRange: this.deleteRange() }]),
      );
    const branch = (): api.RequestOp[] => Array.from({ length: this.#random.below(4) }, operation);
    return { compare: [api.Compare.create({ key: this.#key(), version: 0 })], success: branch(), failure: branch() };
  }

  bulkPut(): api.TxnRequest {
    const [from, lease] = [this.#random.below(30_000), this.#lease()];
    const put = (_: unknown, i: number): api.RequestOp => putOp({ key: Buffer.from(`bulk/${from + i}`), value: this.#value(600), lease });
    return api.TxnRequest.create({ success: Array.from({ length: this.pick([100, 2000]) }, put) });
  }

  #lease(): bigint {
    return this.pick([0n, 0n, 0n, this.pick([0n, ...this.leases])]);
  }

  #key(): Buffer {
    const n = this.#random.below(30_000);
    return Buffer.from(
      this.pick([`hot/${n % 4}`, `key/${n % 300}`, `bulk/${n}`, `\0\xff${n % 9}`, `long/${n % 20}`.padEnd(5000, "x")]),
      "latin1",
    );
  }

  #keys(): { key: Buffer; rangeEnd?: Buffer } {
    const key = this.#key();
    const prefix = key.subarray(0, 7);
    return this.pick([{ key }, { key }, { key: prefix, rangeEnd: Buffer.concat([prefix, Buffer.of(0xff)]) }]);
  }

  #value(bytesMax: number): Buffer {
    const from = this.#random.below(SOURCE_BYTES / 2);
    return this.pick(SOURCES).subarray(from, from + this.#random.below(bytesMax));
  }
}
