import { lchownSync, mkdtempSync, readdirSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { createBatch, linkKey, openStoreDirectory } from "../../../storage/backend/index.ts";
import { defragmentOffline, storeOf } from "./store-tools.ts";

const MEMBER = 12_345;

it("tools that root runs leave the store to its owner", async (context) => {
  if (process.getuid?.() !== 0) context.skip("this needs root");
  const dataDir = mkdtempSync(join(tmpdir(), "holdfast-owner-"));
  onTestFinished(() => rmSync(dataDir, { recursive: true }));
  const store = storeOf(dataDir);
  const backend = await openStoreDirectory(store);
  const batch = createBatch();
  batch.put(linkKey(1, 1), Uint8Array.of(1));
  await backend.write(batch);
  await backend.close();
  const paths = (): string[] => readdirSync(store, { recursive: true, encoding: "utf8" }).map((name) => join(store, name));
  for (const path of [store, ...paths()]) lchownSync(path, MEMBER, MEMBER);
  await defragmentOffline(dataDir, { lockTimeoutMs: 1000 });
  expect(paths().filter((path) => statSync(path).uid !== MEMBER)).toEqual([]);
});
