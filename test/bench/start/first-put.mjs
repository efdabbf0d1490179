/**
 * A program that embeds a member: tells what the import, the first start in its process and a later
 * one take, each start up to its first put. Plain JavaScript, because a loader for TypeScript would
 * count.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";

const [, , index, place] = process.argv;
const folder = mkdtempSync(join(tmpdir(), "holdfast-bench-"));
const taken = [];

async function measure(work) {
  const [began, before] = [performance.now(), process.cpuUsage()];
  const result = await work();
  const { user, system } = process.cpuUsage(before);
  taken.push({ ms: performance.now() - began, processorMs: (user + system) / 1000 });
  return result;
}

try {
  const { startEtcd } = await measure(() => import(pathToFileURL(index).href));
  for (const start of ["first", "later"]) {
    const server = await measure(async () => {
      const config = place === "in memory" ? { inMemory: true } : { dataDir: join(folder, start) };
      const started = await startEtcd({ ...config, listenClientUrls: [], listenPeerUrls: [] });
      await started.ready;
      await started.client.put("key", "value");
      return started;
    });
    await server.close();
  }
  console.log(JSON.stringify(taken));
} finally {
  rmSync(folder, { recursive: true, force: true });
}
