/** A copy of a member runs beside the original, over real sockets. */
import { cpSync } from "node:fs";
import { afterEach, expect, test } from "vitest";
import { type Logger, silentLogger } from "../../../src/base/logger.ts";
import { DEFAULT_TIMEOUTS, get, loopbackUrls, put, TestCluster } from "../../support/cluster.ts";
import { eventually } from "../../support/waiting.ts";

let cluster: TestCluster;
afterEach(() => cluster.close());

test("a cloned member stops, its address is logged, and the original keeps its connections", async () => {
  const names = ["a", "b", "c"];
  const urlOf = await loopbackUrls(4);
  const lines: Record<string, unknown>[] = [];
  const note = (fields: Readonly<Record<string, unknown>>, message: string): void => void lines.push({ ...fields, message });
  const logger: Logger = { ...silentLogger, info: note, error: note, child: () => logger };
  cluster = new TestCluster(names, { peerUrl: urlOf, config: () => ({ logger }) });
  await cluster.startAll();
  await cluster.stop("c");
  cpSync(cluster.directory("c"), cluster.directory("copy"), { recursive: true });
  // A restart is no duplicate.
  const original = await cluster.start("c");
  await original.ready;
  const isConnected = (name: string): boolean => lines.filter((line) => line.url === urlOf(name)).length >= 4;
  await eventually("both peers have reconnected to it", () => isConnected("c"));
  expect(new Set(names.map((name) => JSON.stringify(cluster.member(name).server.historyIdentity))).size).toBe(1);

  lines.length = 0;
  const copy = await cluster.start("copy", { ...DEFAULT_TIMEOUTS, name: "c", initialAdvertisePeerUrls: urlOf("c"), logger: silentLogger });
  expect(await copy.failed).toMatchObject({ failure: "duplicate", message: expect.stringContaining(`the member runs at ${urlOf("c")}`) });
  expect(lines).toContainEqual(
    expect.objectContaining({ "remote-peer-id": original.id, "duplicate-address": expect.stringMatching(/^127\.0\.0\.1:\d+$/) }),
  );
  expect(lines).not.toContainEqual(expect.objectContaining({ error: "replaced by a newer connection" }));
  await eventually("a put", () => put(original, "key", "1"));
  expect(await get(original, "key")).toBe("1");
});
