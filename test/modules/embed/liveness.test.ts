/** `/livez` fails only when a restart would help. The deployment test covers long recoveries. */
import { mkdtempSync, rmSync } from "node:fs";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { beforeAll, describe, expect, it, onTestFinished } from "vitest";
import { systemClock } from "../../../src/base/system/clock.ts";
import { type EtcdConfig, type EtcdServer, startEtcd } from "../../../src/index.ts";
import { MemoryNetwork, type PeerTransport } from "../../../src/net/peer/index.ts";
import { prepareBuild } from "../../support/built.ts";
import { put } from "../../support/cluster.ts";
import { FailingDisk } from "../../support/failing-disk.ts";
import { freePorts } from "../../support/free-ports.ts";
import { eventually } from "../../support/waiting.ts";

// Client threads run the built package.
beforeAll(prepareBuild, 300_000);

interface Trial {
  readonly disk: FailingDisk;
  readonly metricsUrl: string;
  readonly clientUrl: string;
  start(): Promise<EtcdServer>;
}

async function trial(config: EtcdConfig): Promise<Trial> {
  const dataDir = mkdtempSync(join(tmpdir(), "holdfast-liveness-"));
  const port = await freePorts(2);
  const [clientUrl, metricsUrl, disk] = [`http://127.0.0.1:${port}`, `http://127.0.0.1:${port + 1}`, new FailingDisk()];
  onTestFinished(() => rmSync(dataDir, { recursive: true, force: true }));
  const listeners = { listenPeerUrls: [], listenClientUrls: clientUrl, listenMetricsUrls: metricsUrl };
  return { disk, clientUrl, metricsUrl, start: () => startEtcd({ dataDir, disk, ...listeners, ...config }) };
}

async function probe(url: string): Promise<string> {
  const response = await fetch(url, { signal: AbortSignal.timeout(20_000) });
  return `${response.status} ${(await response.text()).trim()}`;
}

it.each([
  ["after a request", "GET /livez HTTP/1.1\r\nHost: member\r\n\r\n"],
  ["within a request", "GET /livez HTTP/1.1\r\n"],
  ["from the start", ""],
])("/livez passes beside 40 connections that are idle %s", { timeout: 60_000 }, async (_, sent) => {
  const { metricsUrl, start } = await trial({});
  await using _member = await start();
  for (let n = 0; n < 40; n++) {
    const socket = connect(Number(new URL(metricsUrl).port), "127.0.0.1").on("error", () => undefined);
    onTestFinished(() => void socket.destroy());
    await new Promise((resolve) => socket.resume().write(sent, resolve));
  }
  expect(await probe(`${metricsUrl}/livez`)).toBe("200 ok");
});

describe.each([0, 1])("/livez with %i client threads", { timeout: 120_000 }, (threads) => {
  it("passes on both ports while the start waits for the disk", async () => {
    const { disk, clientUrl, metricsUrl, start } = await trial({ threads });
    const held = Promise.withResolvers<void>();
    disk.held = held.promise;
    const starting = start();
    try {
      expect(await eventually("the port is open", () => probe(`${metricsUrl}/livez`).catch(() => undefined))).toBe("200 ok");
      expect(await probe(`${metricsUrl}/readyz`)).toMatch(/^503 .*the member is starting/s);
      const version = probe(`${clientUrl}/version`);
      expect(await probe(`${clientUrl}/livez`)).toBe("200 ok");
      held.resolve();
      expect(await version).toMatch(/^200 .*etcdserver/);
    } finally {
      held.resolve();
      await (await starting).close();
    }
  });

  it("passes on both ports while the disk is full", async () => {
    const { disk, clientUrl, metricsUrl, start } = await trial({ threads });
    await using member = await start();
    await member.ready;
    disk.full = true;
    await expect(put(member, "fills", "the disk")).rejects.toThrow("out of space");
    await eventually("the member waits for space", () => member.status === "waiting");
    for (const url of [clientUrl, metricsUrl]) {
      expect(await probe(`${url}/livez`)).toBe("200 ok");
      expect(await probe(`${url}/readyz`)).toMatch(/^503 .*out of space/s);
    }
  });

  it("passes without a quorum after a start, until the member fails", async () => {
    const transport = (): PeerTransport => new MemoryNetwork({ clock: systemClock() }).transport();
    const cluster = {
      name: "a",
      initialAdvertisePeerUrls: "http://a.test:2380",
      initialCluster: "a=http://a.test:2380,b=http://b.test:2380",
    };
    const { clientUrl, start } = await trial({ threads, transport, ...cluster });
    await using member = await start();
    expect([member.status, await probe(`${clientUrl}/livez`)]).toEqual(["starting", "200 ok"]);
    member.server.fail(new Error("the volume is read-only"));
    await eventually("the probe fails", async () => (await probe(`${clientUrl}/livez`)).startsWith("503"));
  });

  it("fails on both ports when the member has failed for good", async () => {
    const { clientUrl, metricsUrl, start } = await trial({ threads });
    await using member = await start();
    await member.ready;
    expect(await probe(`${clientUrl}/livez`)).toBe("200 ok");
    member.server.fail(new Error("the volume is read-only"));
    await member.failed;
    for (const url of [clientUrl, metricsUrl]) expect(await probe(`${url}/livez`)).toMatch(/^503 .*the volume is read-only/);
  });
});
