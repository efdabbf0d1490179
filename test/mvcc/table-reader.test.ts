import { mkdtemp, readdir, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, test } from "vitest";
import { createBatch, LevelBackend, linkKey, RowSpace } from "../../src/backend/index.ts";
import { TABLE } from "../../src/backend/level-format.ts";
import { TableReader } from "../../src/backend/tables/table-reader.ts";
import { latin1Text } from "../../src/base/bytes/bytes.ts";
import { seededRandom } from "../../src/base/random.ts";
import { rowKey, tombstoneKey } from "../../src/mvcc/revision.ts";

interface Change {
  readonly main: number;
  readonly sub: number;
  /** Undefined for a deletion. */
  readonly value: string | undefined;
}

let directory: string;
let backend: LevelBackend;
const random = seededRandom(1);

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), "holdfast-tables-"));
  backend = await LevelBackend.open({ directory, tableBytes: 1 << 20 });
});

afterEach(async () => {
  await backend.close();
  await rm(directory, { recursive: true });
});

/** Revisions with gaps, among rows of all other kinds. Returned in no order. */
async function writeTables(tables: number, firstMain = 2): Promise<Change[]> {
  const changes: Change[] = [];
  for (let table = 0, main = firstMain; table < tables; table += 1) {
    const batch = createBatch();
    for (let n = 0; n < 200; n += 1, main += 1 + random.below(n % 9 === 0 ? 2000 : 2)) {
      for (let sub = 0, subs = n % 50 === 7 ? 600 : 1; sub < subs; sub += 1 + random.below(4)) {
        const value = random.below(8) === 0 ? undefined : `${main}/${sub}`.padEnd(random.below(n % 40 === 0 ? 20_000 : 600));
        batch.put(value === undefined ? tombstoneKey(main, sub) : rowKey(main, sub), Buffer.from(value ?? "deleted"));
        changes.splice(random.below(changes.length + 1), 0, { main, sub, value });
      }
      if (n % 5 === 0) batch.put(linkKey(main, n), new Uint8Array(32));
      if (table % 2 === 1) batch.put(Uint8Array.of(RowSpace.lease, n), new Uint8Array(100));
      if (table % 3 === 1) batch.put(Buffer.from(`U${"user".repeat(n % 9)}${n}`), new Uint8Array(100));
    }
    await backend.write(batch);
    await backend.checkpoint();
  }
  return changes;
}

async function surveyed(nowMs = () => 0): Promise<TableReader> {
  const reader = new TableReader(directory, nowMs);
  await reader.survey();
  return reader;
}

async function found(reader: TableReader, changes: readonly Change[]): Promise<(string | undefined)[]> {
  const rows = await reader.find(
    changes.map(({ main }) => main),
    changes.map(({ sub }) => sub),
  );
  return rows.map((row) => row && latin1Text(row));
}

const valuesOf = (changes: readonly Change[]) => changes.map(({ value }) => value);

test.each([2, 2 ** 32 - 30_000])("finds every put from revision %d on, and nothing where there is none", async (firstMain) => {
  const changes = await writeTables(5, firstMain);
  const reader = await surveyed();
  const few = changes.slice(0, 60);
  const absent = few.map(({ main }) => ({ main, sub: 600, value: undefined }));
  for (const asked of [changes, few, [...few, ...absent, ...few]]) expect(await found(reader, asked)).toEqual(valuesOf(asked));
});

test("misses what was merged into other tables, until it has looked again", async () => {
  const changes = await writeTables(5);
  const reader = await surveyed();
  await backend.defragment();
  expect(await found(reader, changes)).not.toEqual(valuesOf(changes));
  await reader.survey();
  expect(await found(reader, changes)).toEqual(valuesOf(changes));
});

test("leaves a disk that it has to wait for to others, and tries again later", async () => {
  const changes = await writeTables(1);
  const time = { ms: 0, step: 20 };
  const reader = await surveyed(() => {
    time.ms += time.step;
    return time.ms;
  });
  expect((await found(reader, changes)).filter(Boolean).length).toBeLessThan(changes.length / 3);
  Object.assign(time, { ms: 10_000, step: 0 });
  expect(await found(reader, changes)).toEqual(valuesOf(changes));
  await reader.close();
});

test("comes to an end in a table that is damaged, and finds nothing in half of one", async () => {
  const changes = await writeTables(1);
  await backend.close();
  const path = join(directory, (await readdir(directory)).find((name) => TABLE.test(name)) as string);
  const whole = await readFile(path);
  for (let n = 0; n < 90; n += 1) {
    const at = whole.length - 1 - random.below([48, 3000, whole.length][n % 3] as number);
    await writeFile(path, Buffer.from(whole).fill(random.below(256), at, Math.min(whole.length, at + 1 + random.below(300))));
    expect(await found(await surveyed(), changes)).toHaveLength(changes.length);
  }
  await writeFile(path, whole.subarray(0, whole.length / 2));
  expect((await found(await surveyed(), changes)).filter(Boolean)).toEqual([]);
});
