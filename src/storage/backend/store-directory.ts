/**
 * Opens a store's directory on the real file system, in either of its layouts
 * (src/storage/formats.md, "Backend").
 *
 * Format 1 is a LevelDB database. The later formats are segments in the subdirectory `format-2`. The
 * file CURRENT says which layout counts, so replacing it is the single step that switches between
 * them. For segments it names that subdirectory, so LevelDB fails to open it and changes nothing.
 */
import { chmod, copyFile, mkdir, readFile } from "node:fs/promises";
import { dirname } from "node:path";
import { latin1Bytes } from "../../base/bytes/bytes.ts";
import type { Disk } from "../../base/disk.ts";
import type { Logger } from "../../base/logger.ts";
import { systemClock } from "../../base/system/clock.ts";
import { systemDisk } from "../../base/system/disk.ts";
import { nextTurn } from "../../base/system/next-turn.ts";
import type { Backend } from "./backend.ts";
import { BackendCorruptError, BackendSpaceError } from "./errors.ts";
import { linkOrCopy, openLevelCopy, recoverLevelCopy } from "./level/copy.ts";
import { LevelBackend } from "./level/level.ts";
import { loadCatalog } from "./segments/catalog.ts";
import { threadedCodec } from "./segments/codec.ts";
import { recoverSegments } from "./segments/recover.ts";
import { segmentId } from "./segments/segment.ts";
import { SegmentBackend } from "./segments/segment-backend.ts";
import { copyAllRows } from "./slices.ts";

const CURRENT = "CURRENT";
const SEGMENTS = "format-2";
/** The remains of an interrupted conversion back to format 1. */
const FORMAT_1_PART = "format-1.part";
const LEVEL_DATA = /^(MANIFEST-\d+|\d+\.(ldb|sst|log))$/;
const LEVEL_OTHER = /^(LOCK|LOG|LOG\.old|\d+\.dbtmp)$/;
const PROGRESS_BYTES = 1 << 30;

export interface StoreDirectoryOptions {
  /** Wraps the disk that segments are written through. */
  readonly guard?: ((disk: Disk) => Disk) | undefined;
  /** With this, a store of format 1 is converted, which is logged here. A member must pass it. */
  readonly upgrade?: Logger | undefined;
  readonly segmentBytes?: number | undefined;
  /** See `BlockReaderOptions`. */
  readonly onDiskRead?: ((milliseconds: number) => void) | undefined;
}

/**
 * Creates the store if there is none.
 * @throws DataDirectoryLockedError, BackendCorruptError, BackendFailedError, BackendSpaceError, the
 * system's error
 */
export async function openStoreDirectory(directory: string, options: StoreDirectoryOptions = {}): Promise<Backend> {
  const disk = systemDisk();
  const layout = await layoutOf(directory);
  if (layout === "leveldb") {
    const old = await LevelBackend.open({ directory });
    if (options.upgrade === undefined) return old;
    await copyToSegments(old, directory, options.upgrade).finally(() => old.close());
    await switchToSegments(directory);
    options.upgrade.info({ path: directory }, "converted the store from format 1");
  }
  const backend = await openSegments(`${directory}/${SEGMENTS}`, options);
  try {
    if (layout === undefined) await switchToSegments(directory);
    await removeFormat1(disk, directory);
    return backend;
  } catch (error) {
    await backend.close();
    throw error;
  }
}

/** Undefined for a store of segments that is not marked as such yet, or none at all. */
async function layoutOf(directory: string): Promise<"leveldb" | "segments" | undefined> {
  const names = (await systemDisk().list(directory)) ?? [];
  const current = names.includes(CURRENT) ? await readFile(`${directory}/${CURRENT}`, "latin1") : undefined;
  if (current === `${SEGMENTS}\n`) {
    if (!names.includes(SEGMENTS)) throw new BackendCorruptError(new Error(`the directory ${SEGMENTS} is missing`));
    return "segments";
  }
  return names.some((name) => LEVEL_DATA.test(name)) || (current !== undefined && !names.includes(SEGMENTS)) ? "leveldb" : undefined;
}

async function openSegments(
  directory: string,
  { guard, segmentBytes, onDiskRead }: StoreDirectoryOptions,
  catalog?: Backend,
): Promise<Backend> {
  const disk = systemDisk();
  const clock = systemClock();
  return SegmentBackend.open({
    disk: guard?.(disk) ?? disk,
    directory,
    catalog: catalog ?? (await LevelBackend.open({ directory: `${directory}/catalog` })),
    codec: threadedCodec,
    nowMs: () => clock.monotonicMs(),
    yieldNow: nextTurn,
    segmentBytes,
    onDiskRead,
  });
}

/** A failure leaves the store in format 1, and no part of the copy. */
async function copyToSegments(old: Backend, directory: string, logger: Logger): Promise<void> {
  const disk = systemDisk();
  const target = `${directory}/${SEGMENTS}`;
  try {
    await disk.removeTree(target);
    const bytes = await old.sizeBytes();
    const free = (await disk.freeBytes?.(directory)) ?? Number.POSITIVE_INFINITY;
    // Small rows take more space than before, and the WAL needs some too.
    const needed = Math.ceil(1.5 * bytes) + (8 << 20);
    if (free < needed) throw new BackendSpaceError(needed, free);
    logger.info({ path: directory, bytes }, "converting the store from format 1");
    const copy = await openSegments(target, {});
    let next = PROGRESS_BYTES;
    await copyAllRows(old, copy, (done) => {
      if (done < next) return;
      next += PROGRESS_BYTES;
      logger.info({ "copied-bytes": done, bytes }, "converting the store from format 1");
    }).finally(() => copy.close());
  } catch (error) {
    await disk.removeTree(target);
    throw error;
  }
}

async function switchToSegments(directory: string): Promise<void> {
  const disk = systemDisk();
  const temporary = `${directory}/${CURRENT}.tmp`;
  await disk.remove(temporary);
  const file = await disk.open(temporary, { create: true });
  try {
    await file.write(0, latin1Bytes(`${SEGMENTS}\n`));
    await file.sync();
  } finally {
    await file.close();
  }
  // The subdirectory must not be lost while its name stays.
  await disk.syncDirectory(directory);
  await disk.rename(temporary, `${directory}/${CURRENT}`);
  await disk.syncDirectory(directory);
  await disk.syncDirectory(dirname(directory));
}

async function removeFormat1(disk: Disk, directory: string): Promise<void> {
  const left = ((await disk.list(directory)) ?? []).filter(
    (name) => LEVEL_DATA.test(name) || LEVEL_OTHER.test(name) || name === FORMAT_1_PART,
  );
  // A kill may have come between the switch and its fsync.
  if (left.length > 0) await disk.syncDirectory(directory);
  for (const name of left) await disk.removeTree(`${directory}/${name}`);
}

/**
 * Opens a store whose directory must not change, through the new directory `copy`, which receives
 * all writes. The caller removes `copy` after closing the store. @throws as `openStoreDirectory`
 */
export async function openCopy(directory: string, copy: string): Promise<Backend> {
  const source = `${directory}/${SEGMENTS}`;
  const names = (await layoutOf(directory)) === "leveldb" ? undefined : await systemDisk().list(source);
  if (names === undefined) return openLevelCopy(directory, copy);
  await mkdir(copy, { recursive: true, mode: 0o700 });
  const catalog = await openLevelCopy(`${source}/catalog`, `${copy}/catalog`);
  try {
    const sealed = new Set((await loadCatalog(catalog)).sealed.map(({ id }) => id));
    for (const name of names) {
      const id = segmentId(name);
      if (id !== undefined) await (sealed.has(id) ? linkOrCopy : copyPrivately)(`${source}/${name}`, `${copy}/${name}`);
    }
  } catch (error) {
    await catalog.close();
    throw error;
  }
  return openSegments(copy, {}, catalog);
}

/** The original may be read-only. */
async function copyPrivately(from: string, to: string): Promise<void> {
  await copyFile(from, to);
  await chmod(to, 0o600);
}

/**
 * Builds a new store in `copy` from everything readable in the files of `directory`. Rows may be
 * missing, and deleted rows may reappear. @throws as `openStoreDirectory`
 */
export async function recoverCopy(directory: string, copy: string): Promise<Backend> {
  const disk = systemDisk();
  const source = `${directory}/${SEGMENTS}`;
  if (!(await disk.exists(source)) || (await layoutOf(directory)) === "leveldb") return recoverLevelCopy(directory, copy);
  const whole = await openLevelCopy(`${source}/catalog`, `${copy}/catalog`).catch((error: unknown) => {
    if (error instanceof BackendCorruptError) return undefined;
    throw error;
  });
  const catalog = whole ?? (await recoverLevelCopy(`${source}/catalog`, `${copy}/recovered-catalog`));
  try {
    const target = await openScratchStore(`${copy}/rows`);
    try {
      await recoverSegments({ disk, directory: source, catalog, isCatalogWhole: whole !== undefined }, target);
      return target;
    } catch (error) {
      await target.close();
      throw error;
    }
  } finally {
    await catalog.close();
  }
}

/** A temporary store that takes revisions in any order. */
export function openScratchStore(directory: string): Promise<Backend> {
  return LevelBackend.open({ directory });
}
