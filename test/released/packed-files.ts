/**
 * Directories and files of a sample as JSON: what is not zero, compressed, with its places. A
 * member's log is 64 MB of which little is used, and such a file must come back in its full size.
 */
import { closeSync, ftruncateSync, mkdirSync, openSync, readdirSync, readFileSync, statSync, writeSync } from "node:fs";
import { dirname, join, relative } from "node:path";
import { brotliCompressSync, brotliDecompressSync, constants } from "node:zlib";

export interface PackedFiles {
  readonly files: readonly {
    readonly path: string;
    readonly sizeBytes: number;
    /** Place and length of each run of blocks that are not only zeros, in pairs. */
    readonly runs: readonly number[];
  }[];
  /** All runs of all files, one behind the other: Brotli, then base64. */
  readonly contents: string;
}

const BLOCK_BYTES = 4096;
const ZEROS = Buffer.alloc(BLOCK_BYTES);

/** Everything below `directory`; empty directories are not kept. */
export function packFiles(directory: string): PackedFiles {
  const contents: Buffer[] = [];
  const files = pathsBelow(directory).map((path) => {
    const bytes = readFileSync(join(directory, path));
    const runs = runsOf(bytes);
    for (let i = 0; i < runs.length; i += 2) contents.push(bytes.subarray(runs[i], (runs[i] as number) + (runs[i + 1] as number)));
    return { path, sizeBytes: bytes.byteLength, runs };
  });
  const all = Buffer.concat(contents);
  const compressed = brotliCompressSync(all, {
    params: { [constants.BROTLI_PARAM_SIZE_HINT]: all.byteLength, [constants.BROTLI_PARAM_LGWIN]: 24 },
  });
  return { files, contents: compressed.toString("base64") };
}

export function unpackFiles({ files, contents }: PackedFiles, directory: string): void {
  const all = brotliDecompressSync(Buffer.from(contents, "base64"));
  let from = 0;
  for (const { path, sizeBytes, runs } of files) {
    const place = join(directory, path);
    mkdirSync(dirname(place), { recursive: true, mode: 0o700 });
    const file = openSync(place, "wx", 0o600);
    for (let i = 0; i < runs.length; i += 2) {
      const length = runs[i + 1] as number;
      writeSync(file, all, from, length, runs[i]);
      from += length;
    }
    ftruncateSync(file, sizeBytes);
    closeSync(file);
  }
}

function pathsBelow(directory: string): string[] {
  return readdirSync(directory, { recursive: true, encoding: "utf8" })
    .map((path) => join(directory, path))
    .filter((path) => statSync(path).isFile())
    .map((path) => relative(directory, path))
    .sort();
}

function runsOf(bytes: Buffer): number[] {
  const runs: number[] = [];
  for (let at = 0; at < bytes.byteLength; at += BLOCK_BYTES) {
    const block = bytes.subarray(at, at + BLOCK_BYTES);
    if (block.equals(ZEROS.subarray(0, block.byteLength))) continue;
    const last = runs.length - 2;
    if (last >= 0 && (runs[last] as number) + (runs[last + 1] as number) === at)
      runs[last + 1] = (runs[last + 1] as number) + block.byteLength;
    else runs.push(at, block.byteLength);
  }
  return runs;
}
