/**
 * The source of a module that uses what holdfast loads on demand, for tests of deployed files.
 * `useLazyFeatures(folder)` resolves with "done", and rejects after an error or a warning.
 */
export const LAZY_FEATURES: string = `
import assert from "node:assert";
import { pathToFileURL } from "node:url";
import { joinCluster, startEtcd } from "holdfast";

export async function useLazyFeatures(folder) {
  const warnings = [];
  const options = { onWarning: (code, text) => warnings.push(text) };
  const listenClientUrls = ["http://127.0.0.1:0"];
  const backupUrl = pathToFileURL(folder + "/backup").href;
  const replica = await joinCluster({ dataDir: folder + "/replica", listenClientUrls, console: "on", threads: 1, backupUrl, bootstrap: true }, options);
  await replica.client.auth.addUser("jane", "a password");
  assert.match(await replica.metrics.registry.metrics(), /etcd_server_has_leader/);
  const page = await fetch(replica.clientUrls[0] + "/console/", { signal: AbortSignal.timeout(30_000) });
  assert.match(await page.text(), /<html/);
  await replica.close();

  const config = { dataDir: folder + "/thread", thread: true, listenClientUrls: ["https://127.0.0.1:0"], listenPeerUrls: [], autoTls: true };
  const inThread = await startEtcd(config, options);
  await inThread.ready;
  await inThread.client.put("a", "1");
  await inThread.close();
  assert.deepStrictEqual(warnings, []);
  return "done";
}
`;
