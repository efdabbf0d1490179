import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { expect, onTestFinished, test } from "vitest";
import { ask, recordingLogger, testApp } from "./support.ts";

test("the router is created once, by the first request that is not a key-value call", async () => {
  let routers = 0;
  const count = (): void => {
    routers += 1;
  };
  subscribe("fastify.initialization", count);
  onTestFinished(() => void unsubscribe("fastify.initialization", count));
  await using app = await testApp();
  expect((await ask(app.port, { path: "/v3/kv/range", body: "{}" })).status).toBe(200);
  expect(routers).toBe(0);
  const responses = await Promise.all(["/health", "/version"].map((path) => ask(app.port, { method: "GET", path })));
  expect([responses.map(({ status }) => status), routers]).toEqual([[200, 200], 1]);
});

test.each([
  ["GET", "/%ff", 404],
  ["GET", "/health#x", 404],
  ["GET", "/health%3F", 404],
  ["GET", "/h%2565alth", 404],
  ["GET", "/readyz%2Fnon_learner", 200],
  ["PROPFIND", "/metrics", 200],
  ["POST", "/v3/auth/status", 200],
])("%s %s is %i as in Go, whatever the content type", async (method, path, status) => {
  await using app = await testApp();
  expect((await ask(app.port, { method, path, headers: { "Content-Type": ";;" }, body: "{}" })).status).toBe(status);
});

test("an error in a route is logged, and the client sees no details", async () => {
  const logger = recordingLogger();
  const versions = (): never => {
    throw new Error("secret");
  };
  await using app = await testApp({ logger, overrides: { health: { versions } } });
  const { status, text } = await ask(app.port, { method: "GET", path: "/version" });
  expect([status, text]).toEqual([500, "Internal Server Error\n"]);
  expect(logger.lines).toMatchObject([{ level: "error", message: "unexpected error in an HTTP endpoint" }]);
});
