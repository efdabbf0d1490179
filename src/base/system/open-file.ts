/** Opens files that will be fsynced. */
import * as fs from "node:fs";
import { type FileHandle, open } from "node:fs/promises";
import { promisify } from "node:util";

/** Like `open` of `node:fs/promises`, also under Yarn's Plug'n'Play. */
export async function openFile(path: string, flags: string | number, mode?: number): Promise<FileHandle> {
  const handle = await open(path, flags, mode);
  return process.versions.pnp === undefined ? handle : withFsync(handle);
}

/**
 * Plug'n'Play returns its own handle, which has a real descriptor but throws on `sync` and
 * `datasync`. As in Node, `close` waits for them, or they could reach a reused descriptor.
 */
export function withFsync(handle: FileHandle): FileHandle {
  const running = new Set<Promise<void>>();
  const tracked = (fsync: (fd: number) => Promise<void>) => async (): Promise<void> => {
    const done = fsync(handle.fd);
    running.add(done);
    await done.finally(() => running.delete(done));
  };
  const closeNow = handle.close.bind(handle);
  const close = async (): Promise<void> => {
    while (running.size > 0) await Promise.allSettled(running);
    await closeNow();
  };
  return Object.assign(handle, { sync: tracked(promisify(fs.fsync)), datasync: tracked(promisify(fs.fdatasync)), close });
}
