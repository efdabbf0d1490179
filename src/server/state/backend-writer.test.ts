import { expect, it } from "vitest";
import type { Clock } from "../../base/clock.ts";
import { type BackendRow, createBatch, isLinkKey, MemoryBackend, sequenceOfLink } from "../../storage/backend/index.ts";
import { BackendWriter, ChainReader, EMPTY_POSITION, putFirstLink, readLink } from "./backend-writer.ts";
import { SmallRowHashes } from "./small-rows.ts";

function writerOf(backend: MemoryBackend, from = new ChainReader().end(), revision = () => 1, timer?: Clock["timer"]): BackendWriter {
  return new BackendWriter({
    timer,
    backend,
    ...from,
    revision,
    rowsDigest: () => 2 ** 31 - 1,
    smallRows: new SmallRowHashes(),
    onWritten: () => undefined,
    onFailed: () => undefined,
    pendingBytesMax: 1000,
    nowMs: () => 0,
  });
}

async function linksOf(backend: MemoryBackend): Promise<BackendRow[]> {
  const rows = backend.iterate({ gte: new Uint8Array(0) });
  const all = await rows.next(10_000);
  await rows.close();
  return all.filter(([key]) => isLinkKey(key));
}

function read(links: readonly BackendRow[]): ReturnType<ChainReader["end"]> {
  const reader = new ChainReader();
  for (const [key, value] of links) reader.add(key, value);
  return reader.end();
}

it("calls after the store was replaced fail with an error that clients can understand", async () => {
  const backend = new MemoryBackend();
  const writer = writerOf(backend);
  await writer.close();
  for (const asked of [writer.reached(0), writer.checkpoint(), writer.idle(), writer.drained()]) {
    await expect(asked).rejects.toMatchObject({ reason: "backend-closed" });
  }
  await backend.close();
});

/**
 * Thirty batches, some without a new revision, with a checkpoint behind the tenth; the second half
 * by a later life.
 */
async function written(): Promise<{ links: BackendRow[]; writer: BackendWriter }> {
  const backend = new MemoryBackend();
  let revision = 1;
  let writer = writerOf(backend, undefined, () => revision);
  for (let batch = 1; batch <= 30; batch++) {
    writer.advance(batch * 100, 2);
    await writer.idle();
    if (batch % 3 === 0) revision += 5;
    if (batch === 10) await writer.checkpoint();
    if (batch === 15) writer = writerOf(backend, read(await linksOf(backend)), () => revision);
  }
  return { links: await linksOf(backend), writer };
}

it("each batch ends with two ordered links that record the store's position", async () => {
  const { links, writer } = await written();
  expect(links.map(([key]) => sequenceOfLink(key))).toEqual(Array.from({ length: 60 }, (_, i) => i + 1));
  expect(read(links)).toEqual({ position: writer.written, checkpointSequence: 20, digests: { revisions: 2 ** 31 - 1, smallRows: 0 } });
  expect(writer.written).toMatchObject({ index: 3000, term: 2, sequence: 60 });
  expect(writer.checkpointSequence).toBe(20);
  expect(read([])).toEqual({ position: EMPTY_POSITION, checkpointSequence: 0 });
});

it("BW13: a batch that is missing since the last checkpoint shows, one from before does not matter", async () => {
  const { links } = await written();
  const without = (...gone: number[]): BackendRow[] => links.filter(([key]) => !gone.includes(sequenceOfLink(key)));
  const whole = read(links);
  for (const gone of [[1], [5], [3, 9], [1, 2, 3, 4, 5, 6, 7, 8, 9]]) expect(read(without(...gone))).toEqual(whole);
  for (const gone of [[20], [21], [40], [58], [59], [60], [23, 24, 25, 26]]) expect(() => read(without(...gone))).toThrow(/is missing/);
  // What a power loss takes: the log has it.
  expect(read(without(57, 58, 59, 60)).position).toMatchObject({ index: 2800, sequence: 56 });
});

it("an altered link, or one from another batch, is rejected", async () => {
  const { links } = await written();
  const [key, value] = links[20] as BackendRow;
  for (let at = 0; at < value.length; at++) {
    const altered = Uint8Array.from(value, (byte, i) => (i === at ? byte ^ 4 : byte));
    expect(() => read(links.with(20, [key, altered]))).toThrow(/not what was written/);
  }
  expect(() => read(links.with(20, [key, (links[21] as BackendRow)[1]]))).toThrow(/not what was written/);
});

it("a store that was written in one piece continues from its position", async () => {
  const backend = new MemoryBackend();
  const batch = createBatch();
  putFirstLink(batch, 500, 3);
  await backend.write(batch);
  const from = read(await linksOf(backend));
  expect(from).toMatchObject({ position: { index: 500, term: 3, sequence: 1 }, checkpointSequence: 1 });
  const writer = writerOf(backend, from, () => 70);
  writer.advance(501, 3);
  await writer.idle();
  expect(read(await linksOf(backend)).position).toEqual(writer.written);
});

/** A writer whose time stands still until `pass` is called. */
function gathering(): { backend: MemoryBackend; writer: BackendWriter; timers: ReadonlySet<unknown>; pass: () => void } {
  const backend = new MemoryBackend();
  const timers = new Set<() => void>();
  const writer = writerOf(backend, undefined, undefined, (_ms, fn) => {
    timers.add(fn);
    return { cancel: () => timers.delete(fn) };
  });
  const pass = (): void => {
    const due = [...timers];
    timers.clear();
    for (const fn of due) fn();
  };
  return { backend, writer, timers, pass };
}

it("consecutive entries are written to the store in one batch", async () => {
  const { backend, writer, pass } = gathering();
  for (let index = 1; index <= 5; index++) writer.advance(index, 1);
  expect(await linksOf(backend)).toEqual([]);
  pass();
  await writer.reached(5);
  expect(read(await linksOf(backend)).position).toMatchObject({ index: 5, sequence: 2 });
  writer.advance(6, 1);
  pass();
  await writer.reached(6);
  expect(writer.written.sequence).toBe(4);
});

it("leaves no timer after it is closed", async () => {
  const { writer, timers } = gathering();
  writer.advance(1, 1);
  expect(timers.size).toBe(1);
  await writer.close();
  expect(timers.size).toBe(0);
});

it("a batch is written without delay if a caller waits for it or it is large", async () => {
  const { writer } = gathering();
  writer.advance(1, 1);
  await writer.idle();
  writer.advance(2, 1);
  await writer.reached(2);
  writer.advance(3, 1);
  await writer.flushed();
  writer.advance(4, 1);
  expect(await writer.checkpoint()).toMatchObject({ position: { index: 4 } });
  writer.batch.put(Uint8Array.of(7), new Uint8Array(1 << 20));
  writer.advance(5, 1);
  expect(writer.written.index).toBe(4);
  await writer.atBoundary(() => undefined);
  expect(writer.written.index).toBe(5);
  writer.advance(6, 1);
  await writer.close();
  expect(writer.written.index).toBe(6);
});

it("never writes the rows of an entry without its index, even if a caller starts to wait while it is applied", async () => {
  const backend = new MemoryBackend();
  const writer = writerOf(backend);
  writer.beginEntries();
  writer.batch.put(Uint8Array.of(0), new Uint8Array(2000));
  const drained = writer.drained();
  writer.advance(7, 1);
  await drained;
  await writer.idle();
  expect((await linksOf(backend)).map((link) => readLink(...link)?.index)).toEqual([7, 7]);
});
