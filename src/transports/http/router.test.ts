import { once } from "node:events";
import { createServer, METHODS } from "node:http";
import type { AddressInfo } from "node:net";
import { expect, it, onTestFinished } from "vitest";
import { silentLogger } from "../../base/logger.ts";
import { createRouter } from "./router.ts";

it("routes requests on a Node without the method QUERY, such as 20.19.0", async () => {
  const all = [...METHODS];
  METHODS.splice(0, all.length, ...all.filter((method) => method !== "QUERY"));
  onTestFinished(() => void METHODS.splice(0, METHODS.length, ...all));

  const router = await createRouter({ logger: silentLogger }, (app) => app.all("/health", async () => "ok"));
  const server = createServer(router).listen(0, "127.0.0.1");
  onTestFinished(() => void server.close());
  await once(server, "listening");
  const response = await fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}/health`);
  expect(await response.text()).toBe("ok");
});
