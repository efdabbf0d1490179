/** What a member finds in its data directory at the very first start. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { startEtcd } from "../../../src/embed/start-etcd.ts";

const ALONE = { name: "n1", listenClientUrls: [], listenPeerUrls: [] };
function directory(): string {
  const path = mkdtempSync(join(tmpdir(), "holdfast-first-"));
  onTestFinished(() => rmSync(path, { recursive: true, force: true }));
  return path;
}

test("forceNewCluster works on an empty data directory, and keeps the data on a restart", async () => {
  const dataDir = join(directory(), "data");
  for (const expected of [undefined, "kept"]) {
    const server = await startEtcd({ ...ALONE, dataDir, forceNewCluster: true });
    await server.ready;
    expect((await server.client.get("k"))?.value).toBe(expected);
    await server.client.put("k", "kept");
    await server.close();
  }
});
