/** Detects etcd's files by content, because holdfast uses the same names for other formats. */
import { utf8Bytes } from "../../../base/bytes/bytes.ts";
import type { Disk } from "../../../base/disk.ts";
import { sortSegments } from "../../wal/segment.ts";
import { LENGTH_BYTES, RecordType } from "./log-record.ts";

export interface FoundFiles {
  /** `db` in the directory `snap` is a bbolt database, or an empty file that was to become one. */
  readonly database: boolean;
  /** The newest file of the log is of etcd. */
  readonly log: boolean;
}

/** bbolt's magic number, after the header of its first page. */
const DATABASE = { at: 16, bytes: [0xed, 0xda, 0x0c, 0xed] };
/**
 * Each file of etcd's log begins with a record of type 4, which holds the checksum of all earlier
 * files. The 8 bytes before it are its length, which depends on that checksum.
 */
const LOG = { at: LENGTH_BYTES, bytes: [0x08, RecordType.crc] };

export async function findEtcdFiles(disk: Disk, { snap, wal }: { readonly snap: string; readonly wal: string }): Promise<FoundFiles> {
  const last = await lastSegmentIn(disk, wal);
  return {
    database: await beginsWith(disk, `${snap}/db`, { ...DATABASE, orEmpty: true }),
    log: last !== undefined && !(await isOwnSegment(disk, `${wal}/${last}`)) && (await beginsWith(disk, `${wal}/${last}`, LOG)),
  };
}

/** The WAL segments in a directory, whether etcd's or holdfast's. */
export async function segmentsIn(disk: Disk, directory: string): Promise<string[]> {
  return ((await disk.list(directory)) ?? []).filter((name) => name.endsWith(".wal"));
}

/** The newest file of a log. Like etcd, this ignores files with other names. */
export async function lastSegmentIn(disk: Disk, directory: string): Promise<string | undefined> {
  return sortSegments((await disk.list(directory)) ?? []).segments.at(-1)?.name;
}

/** True for a file of holdfast's log. */
export function isOwnSegment(disk: Disk, path: string): Promise<boolean> {
  return beginsWith(disk, path, { at: 0, bytes: utf8Bytes("HFW") });
}

async function beginsWith(
  disk: Disk,
  path: string,
  { at, bytes, orEmpty = false }: { readonly at: number; readonly orEmpty?: boolean; readonly bytes: readonly number[] | Uint8Array },
): Promise<boolean> {
  let file: Awaited<ReturnType<Disk["open"]>>;
  try {
    file = await disk.open(path);
  } catch {
    // The file is missing, or a directory like holdfast's store. Its reader reports any problem.
    return false;
  }
  try {
    const head = await file.read(at, bytes.length);
    if (orEmpty && (await file.sizeBytes()) === 0) return true;
    return head.length === bytes.length && bytes.every((byte, index) => head[index] === byte);
  } finally {
    await file.close();
  }
}
