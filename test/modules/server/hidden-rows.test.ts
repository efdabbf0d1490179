/**
 * Damage that was written to the store with good checksums: a row is gone, or an older one
 * is back. The tests make it through the backend, behind the member's back.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { beforeAll, expect, onTestFinished, test } from "vitest";
import { ALL_ROWS } from "../../../src/add-ons/offline/salvage/rows.ts";
import { salvageMember } from "../../../src/add-ons/offline/tools/salvage.ts";
import * as api from "../../../src/api/index.ts";
import { latin1Text } from "../../../src/base/bytes/bytes.ts";
import { silentLogger } from "../../../src/base/logger.ts";
import { systemClock } from "../../../src/base/system/clock.ts";
import { isDamage } from "../../../src/server/failures/damage.ts";
import { inThreadHasher } from "../../../src/server/index.ts";
import { StateCopy } from "../../../src/server/snapshots/state-copy.ts";
import { openState } from "../../../src/server/state/open-state.ts";
import type { State } from "../../../src/server/state/state.ts";
import {
  type Backend,
  type BackendRow,
  createBatch,
  isLinkKey,
  MemoryBackend,
  openStoreDirectory,
  slicesOf,
} from "../../../src/storage/backend/index.ts";
import { fill, type Span } from "../../chaos/sweep/files/responses.ts";
import { STRIDE } from "../../support/amounts.ts";
import { startCluster, text } from "../../support/cluster.ts";

interface Sample extends Span {
  readonly directory: string;
  readonly rows: readonly BackendRow[];
  /** Rows of earlier times that were replaced or removed since. */
  readonly former: readonly BackendRow[];
}

async function rowsOf(backend: Backend): Promise<BackendRow[]> {
  const rows: BackendRow[] = [];
  for await (const slice of slicesOf(backend, ALL_ROWS)) rows.push(...slice);
  return rows;
}

let sample: Sample;
beforeAll(async () => {
  const cluster = await startCluster(["a"], { bcryptCost: 4, passwords: inThreadHasher(), snapshotCount: 70 });
  const { services, server } = cluster.member("a");
  const seen: BackendRow[] = [];
  const look = async (): Promise<void> => {
    await server.state.writer.idle();
    seen.push(...(await rowsOf(server.state.backend)));
  };
  const span = await fill(() => services, 0, look);
  await cluster.stop("a");
  const backend = await openStoreDirectory(join(cluster.directory("a"), "member/snap/db"));
  const rows = await rowsOf(backend);
  await backend.close();
  const present = new Set(rows.map(String));
  const former = seen.filter((row) => !isLinkKey(row[0]) && !present.has(String(row)));
  sample = { ...span, directory: cluster.directory("a"), rows, former };
  return () => cluster.close();
});

function write(backend: Backend, rows: readonly (readonly [Uint8Array, Uint8Array?])[]): Promise<void> {
  const batch = createBatch();
  for (const [key, value] of rows) {
    if (value === undefined) batch.delete(key);
    else batch.put(key, value);
  }
  return backend.write(batch);
}

async function storeWith(rows: readonly BackendRow[]): Promise<Backend> {
  const backend = new MemoryBackend();
  await write(backend, rows);
  return backend;
}

function open(backend: Backend): Promise<State> {
  return openState({ clock: systemClock(), defer: setImmediate }, backend);
}

async function copyAll(state: State): Promise<void> {
  const copy = await StateCopy.take(state);
  try {
    for await (const _ of copy.slices({ verify: true }));
  } finally {
    copy.close();
  }
}

const isRevision = ([key]: BackendRow): boolean => latin1Text(key).startsWith("k");
const someOf = (rows: readonly BackendRow[]): BackendRow[] => rows.filter((row, i) => !isRevision(row) || i % STRIDE === 0);

test("BW16: a row that is gone fails every reader that needs it, and the next start", async () => {
  const { rows, compacted, revision } = sample;
  for (const row of someOf(rows.filter(([key]) => !isLinkKey(key)))) {
    const state = await open(await storeWith(rows));
    await write(state.backend, [[row[0]]]);
    const { store } = state;
    const readers: (() => Promise<unknown>)[] = [() => copyAll(state)];
    if (isRevision(row)) {
      const position = { main: Number(Buffer.from(row[0]).readBigUInt64BE(1)), sub: Buffer.from(row[0]).readUInt32BE(9) };
      readers.push(
        () => store.hashByRevision(0),
        () => store.rowsAt([position]),
        async () => store.rowNow(position) ?? store.rowsAt([position]),
      );
      readers.push(async () => {
        for await (const _ of store.checkRows());
      });
      if (position.main >= compacted) readers.push(() => store.history(compacted, revision, { revisionsMax: 1e6, bytesMax: 1e9 }));
    }
    for (const read of [...readers, () => open(state.backend)]) await expect(read(), `${row[0]}: ${read}`).rejects.toSatisfy(isDamage);
  }
});

test("a row that was replaced or removed, and is back, is not used", async () => {
  const { rows, former } = sample;
  expect(former.map(([key]) => latin1Text(key)[0])).toEqual(expect.arrayContaining(["U", "k", "l"]));
  for (const row of someOf(former)) {
    const state = await open(await storeWith(rows));
    await write(state.backend, [row]);
    if (!isRevision(row)) await expect(copyAll(state)).rejects.toSatisfy(isDamage);
    await expect(open(state.backend)).rejects.toSatisfy(isDamage);
  }
});

test("salvage reports that the row which enables authentication is gone", async () => {
  const { directory } = sample;
  const work = mkdtempSync(join(tmpdir(), "holdfast-hidden-"));
  onTestFinished(() => rmSync(work, { recursive: true }));
  const backend = await openStoreDirectory(join(directory, "member/snap/db"));
  await write(backend, [[text("Us")]]);
  await backend.close();
  // A complete log would make up for the loss.
  rmSync(join(directory, "member/wal"), { recursive: true });
  const { inDoubt } = await salvageMember(join(work, "salvaged.db"), { dataDir: directory, logger: silentLogger }, { lockTimeoutMs: 1000 });
  expect(inDoubt.join()).toMatch(/check that authentication is on/);
});

test("writes during a slice of a compaction count in the size", async () => {
  const { rows, revision } = sample;
  const state = await open(await storeWith(rows));
  const { store, writer, lessor } = state;
  store.compact({ revision }, writer.batch);
  const slice = store.compactSlice(() => writer.batch, 1e6);
  store.put(
    api.PutRequest.create({ key: text("key"), value: text("value") }),
    { exists: () => true, leaseOf: (key) => lessor.leaseOf(key) },
    writer.batch,
  );
  await slice;
  await writer.idle();
  expect(store.bytesInUse).toBe((await open(state.backend)).store.bytesInUse);
});
