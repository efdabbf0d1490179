import { spawnSync } from "node:child_process";
import { closeSync, cpSync, existsSync, linkSync, mkdirSync, mkdtempSync, openSync, renameSync, rmSync, symlinkSync } from "node:fs";
import { readdir, rm, truncate, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { type DirectoryLock, lockDirectories } from "./directory-lock.ts";
import { DataDirectoryLockedError, DirectoryLostError } from "./errors.ts";
import { systemFileLocks } from "./file-lock.ts";
import { LevelBackend } from "./level/level.ts";
import { lockByLevel } from "./level-lock.ts";

let root: string;
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), "holdfast-lock-"));
});
afterEach(() => rm(root, { recursive: true, force: true }));

const files = systemFileLocks();
const lock = (data: string, log = `${data}/member/wal`): Promise<DirectoryLock> =>
  lockDirectories({ data: join(root, data), log: join(root, log) }, files);

test("there are file locks for this machine", () => {
  expect(files).toBeDefined();
});

test("after a lock file was deleted, the next holder waits for the grace period", async () => {
  const first = await lock("a");
  first.confirm();
  const order: string[] = [];
  setTimeout(() => order.push("grace is over"), first.graceMs);
  for (const directory of ["a/member/lock", "a/member/wal/lock"]) rmSync(join(root, directory), { recursive: true });
  const second = await lock("a");
  expect(order).toEqual(["grace is over"]);
  await Promise.all([first.close(), second.close()]);
});

describe.each([
  ["of the system", files],
  ["of LevelDB, where the system's cannot be had", undefined],
])("the lock %s", (_what, kind) => {
  const open = (data: string, log = `${data}/member/wal`): Promise<DirectoryLock> =>
    lockDirectories({ data: join(root, data), log: join(root, log) }, kind);

  test("is held until it is closed", async () => {
    const first = await open("a");
    await expect(open("a")).rejects.toThrow(DataDirectoryLockedError);
    first.confirm();
    await first.close();
    await (await open("a")).close();
  });

  test("locks a log directory too, and leaves nothing behind when locking fails", async () => {
    const first = await open("a", "log");
    await expect(open("b", "log")).rejects.toThrow(DataDirectoryLockedError);
    if (kind !== undefined) expect(existsSync(join(root, "b"))).toBe(false);
    await (await open("b")).close();
    await first.close();
    await (await open("b", "log")).close();
  });

  test("can be taken whatever a power loss has made of its files (BW18)", async () => {
    const directory = join(root, "a/member/lock");
    for (let i = 0; i < 2; i++) await (await open("a")).close();
    for (const name of await readdir(directory)) {
      const path = join(directory, name);
      for (const harm of [() => truncate(path), () => writeFile(path, "garbage"), () => rm(path, { force: true })]) {
        // An earlier one may have led to another name.
        if ((await readdir(directory)).includes(name)) await harm();
        const held = await open("a");
        await expect(open("a")).rejects.toThrow(DataDirectoryLockedError);
        await held.close();
      }
    }
  });
});

describe("the directory lock", () => {
  test("excludes a second holder that uses a bind mount", async ({ skip }) => {
    for (const name of ["a/member/wal", "mounted"]) mkdirSync(join(root, name), { recursive: true });
    if (spawnSync("mount", ["--bind", join(root, "a/member/wal"), join(root, "mounted")]).status !== 0) skip("nothing can be mounted here");
    const held = await lock("a");
    try {
      await expect(lock("b", "mounted")).rejects.toThrow(DataDirectoryLockedError);
    } finally {
      await held.close();
      spawnSync("umount", ["-l", join(root, "mounted")]);
    }
  });

  test("can be had when the log is reached by another mount of the member's own data directory", async ({ skip }) => {
    for (const name of ["a", "mounted"]) mkdirSync(join(root, name));
    if (spawnSync("mount", ["--bind", join(root, "a"), join(root, "mounted")]).status !== 0) skip("nothing can be mounted here");
    try {
      for (let i = 0; i < 2; i++) await (await lock("a", "mounted/member/wal")).close();
    } finally {
      spawnSync("umount", ["-l", join(root, "mounted")]);
    }
  });

  test("falls back to LevelDB's lock where the native lock is unsupported", async () => {
    const unknown = {
      tryLock: (): boolean => {
        throw Object.assign(new Error("invalid argument"), { code: "EINVAL" });
      },
    };
    const held = await lockDirectories({ data: join(root, "a"), log: join(root, "log") }, unknown);
    held.confirm();
    await expect(lock("a")).rejects.toThrow(DataDirectoryLockedError);
    await held.close();
  });

  test("outlasts other descriptors of the lock in this process", async () => {
    const held = await lock("a");
    closeSync(openSync(join(root, "a/member/lock/LOCK"), "r"));
    cpSync(join(root, "a"), join(root, "copy"), { recursive: true });
    held.confirm();
    await expect(lock("a")).rejects.toThrow(DataDirectoryLockedError);
    await held.close();
  });

  test("is lost for good once its file is unlinked", async () => {
    const held = await lock("a");
    const path = join(root, "a/member/wal/lock/LOCK");
    linkSync(path, `${path}-kept`);
    rmSync(path);
    expect(() => held.confirm()).toThrow(DirectoryLostError);
    renameSync(`${path}-kept`, path);
    expect(() => held.confirm()).toThrow(DirectoryLostError);
    await held.close();
    const next = await lock("a");
    await next.close();
    expect(() => next.confirm()).toThrow(DirectoryLostError);
  });

  test("keeps the released build out, whose lock is LevelDB's, and is kept out by it", async () => {
    const released = join(root, "a/member/lock");
    const held = await lock("a");
    await expect(LevelBackend.open({ directory: released })).rejects.toThrow(DataDirectoryLockedError);
    await held.close();
    const store = await LevelBackend.open({ directory: released });
    await expect(lock("a")).rejects.toThrow(DataDirectoryLockedError);
    await store.close();
    await (await lock("a")).close();
  });
});

describe("directories within directories", () => {
  test("a WAL in another member's data directory locks out that member, but not other WALs", async () => {
    await (await lock("a")).close();
    const guests = [await lock("b", "a/log-b"), await lock("c", "a/member/wal/log-c")];
    await expect(lock("a")).rejects.toThrow(DataDirectoryLockedError);
    for (const guest of guests) await guest.close();
    const owner = await lock("a");
    symlinkSync(join(root, "a/member"), join(root, "link"));
    await expect(lock("b", "link/wal")).rejects.toThrow(DataDirectoryLockedError);
    await expect(lock("link/snap/d")).rejects.toThrow(DataDirectoryLockedError);
    await owner.close();
  });

  test("members with data directories one below the other do not mind each other", async () => {
    mkdirSync(join(root, "a"));
    const held = [await lock("a"), await lock("a/b"), await lock("a/b/c", "a/b/c/log")];
    for (const one of held) one.confirm();
    for (const one of held) await one.close();
  });
});

test("the lock of LevelDB ends with any descriptor of its file, and says so", async () => {
  const directory = join(root, "lock");
  const held = await lockByLevel(directory);
  held.confirm();
  // A second try does not touch the file.
  await expect(lockByLevel(`${directory}/../lock`)).rejects.toThrow(DataDirectoryLockedError);
  held.confirm();
  closeSync(openSync(join(directory, "LOCK"), "r"));
  if (process.platform === "linux") expect(() => held.confirm()).toThrow(DirectoryLostError);
  await held.close();
});

test("a store whose files are missing is damaged, not unwritable (BW18)", async () => {
  const directory = join(root, "db");
  await (await LevelBackend.open({ directory })).close();
  const manifest = (await readdir(directory)).find((name) => name.startsWith("MANIFEST")) ?? "";
  await rm(join(directory, manifest));
  await expect(LevelBackend.open({ directory })).rejects.toMatchObject({ reason: "backend-corrupt" });
});
