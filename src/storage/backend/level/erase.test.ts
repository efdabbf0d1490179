/** LevelDB keeps deleted rows in its tables, and their keys in its manifest and its text logs. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { seeds } from "../../../../test/support/amounts.ts";
import { randomHex } from "../../../../test/support/object-bursts.ts";
import { findMarkers } from "../../../../test/support/store-search.ts";
import { seededRandom } from "../../../base/random.ts";
import { createBatch } from "../batch.ts";
import { LevelBackend } from "./level.ts";

it.for(seeds(40))("no file names a deleted row after a defragmentation and the erasure of the logs (seed %i)", async (seed) => {
  const random = seededRandom(seed);
  const directory = mkdtempSync(join(tmpdir(), "holdfast-erase-"));
  const backend = await LevelBackend.open({ directory });
  onTestFinished(async () => {
    await backend.close();
    rmSync(directory, { recursive: true });
  });
  const write = (key: string, value?: string): Promise<void> => {
    const batch = createBatch();
    batch.put(Buffer.from("h"), Buffer.from("head"));
    if (value === undefined) batch.delete(Buffer.from(key));
    else batch.put(Buffer.from(key), Buffer.from(value));
    return backend.write(batch);
  };
  for (let round = 0; round < 3; round += 1) {
    // These keys sort last, so tables and compactions end with them.
    const markers = Array.from({ length: 1 + random.below(8) }, () => `user-${randomHex(random, 24)}`);
    for (const marker of markers) {
      await write(marker, marker);
      if (random.below(3) > 0) await backend.checkpoint();
    }
    if (random.below(2) === 0) await backend.defragment();
    for (const marker of markers) await write(marker);
    expect(findMarkers(directory, markers)).not.toEqual([]);
    await backend.defragment();
    await backend.eraseLogs();
    expect(findMarkers(directory, markers)).toEqual([]);
    expect(await backend.get(Buffer.from("h"))).toEqual(Buffer.from("head"));
  }
});
