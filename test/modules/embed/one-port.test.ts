/** Clients with and without TLS at one address, as etcd serves them. */
import { mkdtempSync, rmSync } from "node:fs";
import { request } from "node:https";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { startEtcd } from "../../../src/embed/start-etcd.ts";

test("http:// and https:// client URLs share a port", async () => {
  const directory = mkdtempSync(join(tmpdir(), "holdfast-port-"));
  const server = await startEtcd({
    ...{ dataDir: join(directory, "data"), listenPeerUrls: [], autoTls: true },
    listenClientUrls: "http://127.0.0.1:0,https://127.0.0.1:0",
  });
  onTestFinished(async () => {
    await server.close();
    rmSync(directory, { recursive: true, force: true });
  });
  await server.ready;
  const [plain, secure] = server.clientUrls as [string, string];
  expect(secure).toBe(plain.replace("http:", "https:"));
  expect((await fetch(`${plain}/health`)).status).toBe(200);
  const status = await new Promise((resolve, reject) => {
    request(`${secure}/health`, { rejectUnauthorized: false, agent: false }, (response) => {
      response.resume();
      resolve(response.statusCode);
    })
      .on("error", reject)
      .end();
  });
  expect(status).toBe(200);
});
