/** The size and the free space of a file system. */
import { statfs } from "node:fs/promises";
import { promisify } from "node:util";
import { linuxKoffi } from "./koffi.ts";

const FUSE = 0x65735546;
/** More than a `struct statvfs` takes. Its second word is `f_frsize`. */
const STATVFS_WORDS = 32;

type Statfs = (path: string) => Promise<{ type: number; bsize: number; blocks: number; bavail: number }>;

/** Undefined if the file system reports no size, as ramfs and a tmpfs without a limit do. */
export async function fileSystemSpace(path: string, stat: Statfs = statfs): Promise<{ freeBytes: number; totalBytes: number } | undefined> {
  const { type, bsize, blocks, bavail } = await stat(path);
  if (blocks === 0) return undefined;
  // Blocks are counted in `f_frsize`, which Node omits. With virtiofs, `f_bsize` is 256 times that.
  const blockBytes = (type === FUSE ? await fragmentBytes(path) : undefined) ?? bsize;
  return { freeBytes: bavail * blockBytes, totalBytes: blocks * blockBytes };
}

let statvfs: ((path: string, into: BigUint64Array) => Promise<unknown>) | undefined;

/** Undefined without koffi. */
async function fragmentBytes(path: string): Promise<number | undefined> {
  const koffi = linuxKoffi();
  if (koffi === undefined) return undefined;
  statvfs ??= promisify(koffi.load(null).func("int statvfs(const char *, void *)").async);
  const words = new BigUint64Array(STATVFS_WORDS);
  return (await statvfs(path, words)) === 0 && words[1] !== 0n ? Number(words[1]) : undefined;
}
