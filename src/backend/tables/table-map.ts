import { open } from "node:fs/promises";
import { Cursor, FOOTER_BYTES, FOOTER_END, TRAILER_BYTES, uint32 } from "../level-format.ts";
import { BlockWalk } from "./block-walk.ts";
import { firstFrom, type Positions } from "./positions.ts";

/** The revision range of each block in a table, at 16 bytes per block. */
export interface TableMap {
  readonly path: string;
  /** Per block, a position at or after all of its rows and before all rows of the next block. */
  readonly limits: Positions;
  /** The start of each block, followed by the end of the last, including its trailer. */
  readonly starts: Uint32Array;
  /** It has no revision outside of these. */
  readonly firstMain: number;
  readonly lastMain: number;
}

/** Undefined for an unfinished or malformed table. @throws the system's error */
export async function mapTable(path: string): Promise<TableMap | undefined> {
  const file = await open(path, "r");
  try {
    const { size } = await file.stat();
    const read = async (from: number, to: number): Promise<Uint8Array> => {
      if (!(from >= 0 && from < to && to <= size)) return new Uint8Array(0);
      return (await file.read(new Uint8Array(to - from), 0, to - from, from)).buffer;
    };
    const footer = new Cursor(await read(size - FOOTER_BYTES, size));
    if (uint32(footer.bytes, FOOTER_BYTES - 4) !== FOOTER_END) return undefined;
    footer.handle();
    const { offset, length } = footer.handle();
    const blocks = blocksOf(await read(offset, offset + length));
    if (blocks === undefined) return undefined;
    const { limits, starts } = blocks;
    const mainsIn = async (block: number): Promise<number[]> =>
      mainsOf(await read(starts[block] ?? 0, (starts[block + 1] ?? 0) - TRAILER_BYTES));
    const first = firstFrom(limits, 0, 0);
    const last = firstFrom(limits, Number.POSITIVE_INFINITY, 0);
    return {
      path,
      limits,
      starts,
      firstMain: (await mainsIn(first))[0] ?? limits.mains[first] ?? Number.POSITIVE_INFINITY,
      lastMain: (await mainsIn(last)).at(-1) ?? limits.mains[last - 1] ?? -1,
    };
  } finally {
    await file.close();
  }
}

function blocksOf(index: Uint8Array): Pick<TableMap, "limits" | "starts"> | undefined {
  const mains: number[] = [];
  const subs: number[] = [];
  const starts = [0];
  for (const walk = new BlockWalk(index).begin(0, index.length); walk.next(); ) {
    const { offset, length } = new Cursor(index, walk.valueFrom).handle();
    if (offset !== starts.at(-1)) return undefined;
    mains.push(walk.main);
    subs.push(walk.sub);
    starts.push(offset + length + TRAILER_BYTES);
  }
  return { limits: { mains: new Float64Array(mains), subs: new Uint32Array(subs) }, starts: new Uint32Array(starts) };
}

function mainsOf(block: Uint8Array): number[] {
  const mains: number[] = [];
  for (const walk = new BlockWalk(block).begin(0, block.length); walk.next(); ) {
    if (walk.main >= 0 && Number.isFinite(walk.main)) mains.push(walk.main);
  }
  return mains;
}
