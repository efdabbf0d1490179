import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect, onTestFinished, test } from "vitest";
import type { ClusterId, MemberId } from "../../base/ids.ts";
import { systemDisk } from "../../base/system/disk.ts";
import { NO_SNAPSHOT } from "./replay.ts";
import { Wal } from "./wal.ts";

test.for([1, 2, 3, 4])("a log without the segment of entry %d is rejected until a marker reaches it, and then is whole", async (lost) => {
  const place = { disk: systemDisk(), directory: mkdtempSync(join(tmpdir(), "holdfast-wal-")) };
  const wal = await Wal.create({ ...place, segmentBytes: 4096, metadata: { memberId: 1n as MemberId, clusterId: 2n as ClusterId } });
  onTestFinished(() => wal.close().then(() => rmSync(place.directory, { recursive: true })));
  const append = promisify(wal.append.bind(wal));
  for (const index of [1, 2, 3, 4]) {
    const hardState = { term: 1, vote: wal.metadata.memberId, commit: index };
    await append({ entries: [{ index, term: 1, type: "normal", data: new Uint8Array(2500) }], hardState, mustSync: true });
  }
  expect(await wal.skipDeleted()).toBeUndefined();
  const names = readdirSync(place.directory).filter((name) => name.endsWith(".wal"));
  rmSync(join(place.directory, names.sort()[lost - 1] as string));

  expect(await wal.skipDeleted()).toBe(lost);
  await expect(Wal.read(place)).rejects.toThrow("missing");
  await append({ entries: [], snapshot: { ...NO_SNAPSHOT, index: lost, term: 1 }, mustSync: true });
  expect(await wal.skipDeleted()).toBeUndefined();
  const { entries, hardState } = await Wal.read(place);
  expect(entries.map(({ index }) => index)).toEqual([1, 2, 3, 4].slice(lost));
  expect(hardState).toEqual({ term: 1, vote: 1n, commit: 4 });
});
