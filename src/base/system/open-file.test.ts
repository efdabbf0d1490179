import { closeSync, openSync } from "node:fs";
import type { FileHandle } from "node:fs/promises";
import { fileURLToPath } from "node:url";
import { expect, it } from "vitest";
import { withFsync } from "./open-file.ts";

it("gives a handle without fsync a real one, and closes it only afterwards", async () => {
  const events: string[] = [];
  const bare = {
    fd: openSync(fileURLToPath(import.meta.url), "r"),
    async close() {
      closeSync(bare.fd);
      bare.fd = -1;
      events.push("closed");
    },
  };
  const handle = withFsync(bare as FileHandle);
  const synced = [handle.sync(), handle.datasync()];
  const closed = handle.close();
  expect(events).toEqual([]);
  await Promise.all([...synced, closed]);
  expect(events).toEqual(["closed"]);
  await expect(handle.sync()).rejects.toThrow();
});
