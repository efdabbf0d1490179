import { once } from "node:events";
import type { AddressInfo } from "node:net";
import fastifyRateLimit from "@fastify/rate-limit";
import express from "express";
import { rateLimit } from "express-rate-limit";
import { fastify } from "fastify";
import { describe, expect, it, onTestFinished } from "vitest";
import { expressRateLimitStore, fastifyRateLimitStore, RateLimiter } from "../../../src/client/concurrency/index.ts";
import { startTestEtcd } from "../../../src/testing/index.ts";
import { eventually } from "../../support/waiting.ts";
import { failureOf, faultyClient } from "./support.ts";

const HOUR_MS = 3_600_000;

describe("a rate limiter", { timeout: 90_000 }, () => {
  it("allows exactly the limit across processes, and combines concurrent hits", async () => {
    await using etcd = await startTestEtcd();
    const limiters = [1, 2, 3].map(() => new RateLimiter(etcd.client, "api", { limit: 100, windowMs: HOUR_MS, timeoutMs: 60_000 }));
    const before = await etcd.client.revision();
    const hits = await Promise.all(limiters.flatMap((limiter) => Array.from({ length: 60 }, () => limiter.consume("ip"))));
    const allowed = hits.filter((hit) => hit.allowed).map(({ remaining }) => remaining);
    expect(allowed.sort((a, b) => a - b)).toEqual(Array.from({ length: 100 }, (_, n) => n));
    expect((await etcd.client.revision()) - before).toBe(2);
  });

  it("counts costs and refunds, starts a new window, and forgets idle keys", async () => {
    await using etcd = await startTestEtcd();
    const limiter = new RateLimiter(etcd.client, "api", { limit: 5, windowMs: HOUR_MS, timeoutMs: 60_000 });
    expect(await limiter.consume("a", 4)).toMatchObject({ allowed: true, remaining: 1, retryAfterMs: 0 });
    const rejected = await limiter.consume("a", 2);
    expect([rejected.allowed, rejected.remaining, Math.round(rejected.retryAfterMs / HOUR_MS)]).toEqual([false, 1, 1]);
    await limiter.refund("a");
    expect(await limiter.consume("a", 2)).toMatchObject({ allowed: true, remaining: 0, resetAt: rejected.resetAt });
    expect([(await limiter.peek("a")).allowed, (await limiter.peek("b")).remaining]).toEqual([false, 5]);
    await etcd.advance(HOUR_MS);
    expect((await limiter.consume("a")).remaining).toBe(4);
    await limiter.reset("a");
    expect((await limiter.consume("a")).remaining).toBe(4);
    await etcd.advance(2 * HOUR_MS);
    await eventually("the key expires", async () => (await etcd.client.count("holdfast/", { prefix: true })) === 0);
    await expect(limiter.consume(undefined as never)).rejects.toThrow("must be a string");
  });

  it("never allows more because a response was lost, and rejects without a cluster", async () => {
    await using etcd = await startTestEtcd();
    let [losses, down] = [0, false];
    const faults = { loseAnswer: (path: string) => path.endsWith("/Txn") && losses-- > 0, refuse: () => down };
    await using client = faultyClient(etcd, faults);
    const limiter = new RateLimiter(client, "api", { limit: 10, windowMs: HOUR_MS, timeoutMs: 60_000 });
    losses = 1;
    expect((await limiter.consume("a")).remaining).toBe(8);
    losses = 1;
    expect((await failureOf(limiter.refund("a"))).reason).toBe("unavailable");
    expect((await limiter.peek("a")).remaining).toBe(9);
    down = true;
    const impatient = new RateLimiter(client, "api", { limit: 10, windowMs: HOUR_MS, timeoutMs: 50 });
    expect((await failureOf(impatient.consume("a"))).reason).toBe("deadline-exceeded");
  });

  it("is a store for express-rate-limit", async () => {
    await using etcd = await startTestEtcd();
    const complaints: unknown[] = [];
    const logger = { error: (error: unknown) => complaints.push(error), warn: (error: unknown) => complaints.push(error) };
    const limiter = (name: string, limit: number) =>
      rateLimit({ limit, windowMs: HOUR_MS, logger, store: expressRateLimitStore(etcd.client, name, { timeoutMs: 60_000 }) });
    const replicas = [limiter("api", 3), limiter("api", 3)] as const;
    const app = express().use(limiter("all", 100)).use("/0", replicas[0]).use("/1", replicas[1]);
    const server = app.use((_, response) => response.end()).listen(0, "127.0.0.1");
    onTestFinished(() => void server.close().closeAllConnections());
    await once(server, "listening");
    const get = (n: number): Promise<Response> => fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}/${n % 2}`);
    const responses = await Promise.all([0, 1, 2, 3, 4].map(get));
    expect(responses.map(({ status }) => status).sort()).toEqual([200, 200, 200, 429, 429]);
    expect(Number(responses.find(({ ok }) => !ok)?.headers.get("retry-after"))).toBeGreaterThan(3000);
    expect((await replicas[0].getKey("127.0.0.1"))?.totalHits).toBe(5);
    await replicas[0].resetKey("127.0.0.1");
    expect([(await get(1)).status, complaints]).toEqual([200, []]);
  });

  it("is a store for @fastify/rate-limit, with its route limits, bans and backoff", async () => {
    await using etcd = await startTestEtcd();
    const replica = async () => {
      const app = fastify();
      const store = fastifyRateLimitStore(etcd.client, "api", { timeoutMs: 60_000 });
      await app.register(fastifyRateLimit, { max: 2, ban: 1, timeWindow: HOUR_MS, store });
      app.get("/a", () => "a").get("/b", () => "b");
      app.get("/login", { config: { rateLimit: { max: 1, ban: -1, exponentialBackoff: true } } }, () => "in");
      return app;
    };
    const apps = [await replica(), await replica()];
    const seen: string[] = [];
    for (const [n, url] of ["/a", "/b", "/a", "/b", "/login", "/login", "/login", "/login"].entries()) {
      const { statusCode, headers } = await apps[n % 2]!.inject(url);
      seen.push(`${statusCode} ${Math.round(Number(headers["x-ratelimit-reset"]) / 3600)}h`);
    }
    expect(seen).toEqual(["200 1h", "200 1h", "429 1h", "403 1h", "200 1h", "429 1h", "429 2h", "429 4h"]);
  });
});
