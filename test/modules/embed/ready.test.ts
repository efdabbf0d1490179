/** What is told while a member is not ready. */
import { expect, it, onTestFinished } from "vitest";
import type { LogFields, Logger } from "../../../src/base/logger.ts";
import { systemClock } from "../../../src/base/system/clock.ts";
import { type EtcdServer, startEtcd } from "../../../src/embed/start-etcd.ts";
import { MemoryNetwork } from "../../../src/net/peer/index.ts";
import { failureOf } from "../client/support.ts";

const URLS = { a: "http://a.test:2380", b: "http://b.test:2380", c: "http://c.test:2380" };

function collecting(lines: string[]): Logger {
  const line = (fields: LogFields, message: string): void => void lines.push([message, fields["waiting-for"]].filter(Boolean).join(": "));
  const logger: Logger = { debug: line, info: line, warn: line, error: line, child: () => logger };
  return logger;
}

it("a waiting member names the missing peers in its log, at the deadline and on close", async () => {
  const network = new MemoryNetwork({ clock: systemClock() });
  const start = async (name: keyof typeof URLS, lines: string[], readyTimeoutMs?: number): Promise<EtcdServer> => {
    const server = await startEtcd(
      {
        name,
        inMemory: true,
        listenClientUrls: [],
        listenPeerUrls: [],
        initialAdvertisePeerUrls: URLS[name],
        initialCluster: Object.entries(URLS)
          .map(([one, url]) => `${one}=${url}`)
          .join(","),
        transport: () => network.transport(),
        logger: collecting(lines),
      },
      { readyTimeoutMs },
    );
    onTestFinished(() => server.close());
    return server;
  };
  const why =
    "there is no quorum: 1 of 3 members are connected, 2 are needed; no connection to b (http://b.test:2380), c (http://c.test:2380)";
  const lines: string[] = [];
  const a = await start("a", lines, 1500);
  expect(await failureOf(a.ready)).toMatchObject({ reason: "not-ready", message: `not ready after 1500 ms: ${why}` });
  expect(lines).toContain(`not ready to serve yet: ${why}`);

  const b = await start("b", []);
  await b.ready;
  await a.client.put("k", "v");
  await b.close();
  await a.close();

  const c = await start("c", []);
  await c.close();
  await expect(c.ready).rejects.toMatchObject({ cause: { message: expect.stringContaining("it was not ready: there is no quorum") } });
});
