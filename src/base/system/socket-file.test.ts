import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, it } from "vitest";
import { removeStaleSocket } from "./socket-file.ts";

const directory = mkdtempSync(join(tmpdir(), "holdfast-socket-"));
afterAll(() => rmSync(directory, { recursive: true }));

it("does not remove a regular file or a listening socket, and ignores a missing path", async () => {
  const text = join(directory, "text");
  writeFileSync(text, "mine");
  await removeStaleSocket(text);
  expect(existsSync(text)).toBe(true);
  await removeStaleSocket(join(directory, "nothing"));
  const path = join(directory, "used");
  const server = createServer();
  await new Promise<void>((resolve) => server.listen(path, resolve));
  await removeStaleSocket(path);
  expect(existsSync(path)).toBe(true);
  await new Promise((resolve) => server.close(resolve));
});
