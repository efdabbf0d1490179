/** A copy of a member runs beside the original, over real sockets. */
import { cpSync } from "node:fs";
import { afterEach, expect, test } from "vitest";
import { type Logger, silentLogger } from "../../../src/base/logger.ts";
import type { EtcdConfig } from "../../../src/config/config.ts";
import { startEtcd } from "../../../src/embed/start-etcd.ts";
import { get, put, startCluster, type TestCluster } from "../../support/cluster.ts";
import { freePorts } from "../../support/free-ports.ts";
import { eventually } from "../../support/waiting.ts";

let cluster: TestCluster;
afterEach(() => cluster.close());

test("a cloned member stops, its address is logged, and the original keeps its connections", async () => {
  const names = ["a", "b", "c"];
  const port = await freePorts(4);
  const urlOf = (name: string): string => `http://127.0.0.1:${port + [...names, "copy"].indexOf(name)}`;
  const lines: Record<string, unknown>[] = [];
  const note = (fields: Readonly<Record<string, unknown>>, message: string): void => void lines.push({ ...fields, message });
  const logger: Logger = { ...silentLogger, info: note, error: note, child: () => logger };
  const own = (name: string): EtcdConfig => ({
    ...{ transport: undefined, listenPeerUrls: [urlOf(name)], initialAdvertisePeerUrls: urlOf(name) },
    initialCluster: names.map((one) => `${one}=${urlOf(one)}`).join(),
  });
  cluster = await startCluster(names, { logger }, own);
  await cluster.stop("c");
  cpSync(cluster.directory("c"), cluster.directory("copy"), { recursive: true });
  // A restart is no duplicate.
  const original = await cluster.start("c");
  await original.ready;
  const isConnected = (name: string): boolean => lines.filter((line) => line.url === urlOf(name)).length >= 4;
  await eventually("both peers have reconnected to it", () => isConnected("c"));
  expect(new Set(names.map((name) => JSON.stringify(cluster.member(name).server.historyIdentity))).size).toBe(1);

  lines.length = 0;
  await using copy = await startEtcd({
    ...own("c"),
    name: "c",
    dataDir: cluster.directory("copy"),
    listenClientUrls: [],
    listenPeerUrls: [urlOf("copy")],
  });
  expect(await copy.failed).toMatchObject({ failure: "duplicate", message: expect.stringContaining(`the member runs at ${urlOf("c")}`) });
  expect(lines).toContainEqual(
    expect.objectContaining({ "remote-peer-id": original.id, "duplicate-address": expect.stringMatching(/^127\.0\.0\.1:\d+$/) }),
  );
  expect(lines).not.toContainEqual(expect.objectContaining({ error: "replaced by a newer connection" }));
  await eventually("a put", () => put(original, "key", "1"));
  expect(await get(original, "key")).toBe("1");
});
