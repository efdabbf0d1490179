/** Searches the files of a store for markers, as they are stored and with every block decompressed. */
import { readdirSync, readFileSync } from "node:fs";
import { basename, join } from "node:path";
import { decodeBlock } from "../../src/storage/backend/segments/blocks.ts";
import { framesFrom, storedBlock } from "../../src/storage/backend/segments/frame.ts";
import { segmentId } from "../../src/storage/backend/segments/segment.ts";

/** The file's bytes, followed by the values of all its rows, deleted or not. */
export function searchableBytes(path: string, bytes: Uint8Array): Buffer {
  const segment = segmentId(basename(path));
  const pieces = [bytes];
  let dictionary: Uint8Array = new Uint8Array(0);
  for (const { table, blocksOffset } of segment === undefined ? [] : framesFrom(bytes, { segment, offset: 0 })) {
    for (let block = 0; block < table.blocks; block += 1) {
      const stored = storedBlock(table, block, bytes, blocksOffset);
      if (table.firstRow(block) === table.firstRow(block + 1)) dictionary = stored;
      else pieces.push(decodeBlock(stored, table.plainBytes(block), dictionary) as Uint8Array);
    }
  }
  return Buffer.concat(pieces);
}

/** Each finding as "MARKER in FILE". It skips a file that the member removes meanwhile. */
export function findMarkers(directory: string, markers: readonly string[]): string[] {
  return readdirSync(directory, { recursive: true, withFileTypes: true }).flatMap((entry) => {
    if (!entry.isFile()) return [];
    const path = join(entry.parentPath, entry.name);
    try {
      const bytes = searchableBytes(path, readFileSync(path));
      // LevelDB leaves out the start that a key shares with the previous one.
      return markers.filter((marker) => bytes.includes(marker.slice(-16))).map((marker) => `${marker} in ${entry.name}`);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === "ENOENT") return [];
      throw error;
    }
  });
}
