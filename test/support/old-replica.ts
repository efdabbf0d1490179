/**
 * Writes a collection of JSON records as a replica of 0.10.0 does: it leaves a mark in each
 * registered index. It stands in for that release where its build is missing. `test/released` uses
 * the build.
 */
import { EMPTY_BYTES, utf8Bytes, utf8Text } from "../../src/base/bytes/bytes.ts";
import { DuplicateError, stm } from "../../src/client/concurrency/index.ts";
import type { RecordClient } from "../../src/client/concurrency/records.ts";
import { bytes, type EtcdClient, keyPath } from "../../src/client/index.ts";
import { StmScope } from "../../src/client/stm/stm-scope.ts";

export class OldReplica<T extends { readonly id: number }> {
  readonly #client: RecordClient;
  readonly #name: string;
  readonly #unique: string | undefined;

  /** It declares a unique index with the name of the field `unique`. */
  constructor(client: EtcdClient, name: string, unique?: string) {
    this.#client = client.withValues(bytes);
    this.#name = name;
    this.#unique = unique;
  }

  async register(): Promise<void> {
    await this.#client.put(`${this.#name}/indexes/${this.#unique}.1.unique`, EMPTY_BYTES);
  }

  put(record: T): Promise<void> {
    return this.#write(record.id, () => record);
  }

  update(id: number, change: (record: T) => T): Promise<void> {
    return this.#write(id, (record) => record && change(record));
  }

  async #write(id: number, change: (record: T | undefined) => T | undefined): Promise<void> {
    const [root, path] = [`${this.#name}/`, keyPath(id)];
    const unique: string | undefined = this.#unique;
    const write = async (scope: StmScope): Promise<void> => {
      const read = async (key: string) => JSON.parse(utf8Text((await scope.read(root + key)).stored ?? utf8Bytes("null"))) ?? undefined;
      const indexes = (await scope.keys(`${root}indexes/`)).map((key) => key.slice(`${root}indexes/`.length));
      const before: T | undefined = await read(`records/${path}`);
      const owned: string[] = (await read(`owned/${path}`))?.keys ?? [];
      const record: T | undefined = change(before);
      if (record === undefined) return;
      const [held, wanted] = [before, record].map((one) => Reflect.get(one ?? {}, unique ?? "") ?? null);
      const isClaim = unique !== undefined && wanted !== null && wanted !== held;
      if (unique !== undefined && !indexes.includes(`${unique}.1.unique`)) {
        await this.register();
        throw scope.attempt.restart();
      }
      if (isClaim) await this.#claim(scope, unique, wanted);
      const keys = indexes.map((index) => `${index}/pending/${path}`);
      const keepsMarks = !isClaim && before !== undefined && !(await scope.read(`${root}records/${path}`)).lifetime.lease;
      for (const key of owned) if (!keys.includes(key)) scope.delete(`${root}index/${key}`);
      for (const key of keys) if (!(keepsMarks && owned.includes(key))) scope.put(`${root}index/${key}`, EMPTY_BYTES);
      scope.put(`${root}owned/${path}`, utf8Bytes(JSON.stringify({ keys })));
      scope.put(`${root}records/${path}`, utf8Bytes(JSON.stringify(record)));
    };
    await stm(this.#client, (tx) => write(new StmScope(tx, this.#client)), { isolation: "serializable" });
  }

  /** It scans the records instead of keeping entries, but has the release's conditions. */
  async #claim(scope: StmScope, field: string, key: unknown): Promise<void> {
    const name = this.#name;
    const { kvs, revision } = await scope.attempt.pinned((at) => this.#client.range(`${name}/records/`, { ...at, prefix: true }));
    if (kvs.some(({ value }) => JSON.parse(utf8Text(value))[field] === key))
      throw new DuplicateError({ collection: name, index: field, duplicates: [] });
    const [guard, marks] = [`${name}/unique/${field}/guard`, `${name}/index/${field}.1.unique/pending`];
    if ((await scope.read(guard)).stored === undefined) scope.requireNoPuts(`${marks}/`, `${marks}0`, revision);
    else scope.put(guard, utf8Bytes(String(revision)), { keepLease: true });
  }
}
