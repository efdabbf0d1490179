/**
 * `npm run suite -- real-input`: the manifests and READMEs below `node_modules` in a real member.
 * The server's command is loaded and read over the network, then stopped, and its data directory
 * opened in this process. The last line is `N passed, N failed`.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { startEtcd } from "../../../src/index.ts";
import { freePorts } from "../../support/free-ports.ts";
import { ProcessCluster } from "../../support/process-cluster.ts";
import { holdfastKind } from "../../support/server-process.ts";
import { checkRealInput, findRealFiles } from "./check.ts";

const [script = "", root = "", directory = "node_modules"] = process.argv.slice(2);

async function main(): Promise<void> {
  const base = mkdtempSync(join(tmpdir(), "holdfast-real-input-"));
  const cluster = new ProcessCluster({ kind: holdfastKind(script), portBase: await freePorts(2), directory: base });
  const { files, tooLarge } = findRealFiles(root, directory);
  if (tooLarge > 0) console.log(`${tooLarge} files are longer than a request may be, and left out`);
  await checkRealInput({
    prefix: `${directory}/`,
    files,
    say: (line) => console.log(line),
    first: async () => {
      await cluster.startAll();
      return { url: cluster.first.spec.clientUrl, close: () => cluster.stopAll() };
    },
    second: async () => {
      const { name, dataDir } = cluster.first.spec;
      const server = await startEtcd({ name, dataDir, listenClientUrls: [], listenPeerUrls: [] });
      await server.ready;
      return Object.assign(server, { url: "" });
    },
  });
  rmSync(base, { recursive: true, force: true });
}

try {
  await main();
  console.log("1 passed, 0 failed");
} catch (error) {
  console.error(error);
  console.log("0 passed, 1 failed");
  process.exitCode = 1;
}
