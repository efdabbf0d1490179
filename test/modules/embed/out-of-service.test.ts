/** Which clients a member keeps while it cannot serve. test/suites/foreign has etcd's own client. */
import { once } from "node:events";
import { mkdirSync, writeFileSync } from "node:fs";
import { connect } from "node:tls";
import { beforeAll, describe, expect, it, onTestFinished } from "vitest";
import { recover } from "../../../src/add-ons/recovery/tools/recover.ts";
import { systemClock } from "../../../src/base/system/clock.ts";
import { systemRandom } from "../../../src/base/system/random.ts";
import { grpc } from "../../../src/client/grpc/index.ts";
import { createClient, type EtcdClient } from "../../../src/client/index.ts";
import type { EtcdConfig, EtcdServer } from "../../../src/index.ts";
import { FrameType } from "../../../src/transports/grpc/http2/frame.ts";
import { prepareBuild } from "../../support/built.ts";
import { TestAuthority } from "../../support/certificates.ts";
import { put, startCluster } from "../../support/cluster.ts";
import { FailingDisk } from "../../support/failing-disk.ts";
import { eventually } from "../../support/waiting.ts";
import { backupIn } from "../recovery/support.ts";
import { H2Client } from "../transports/grpc/h2-client.ts";
import { Deployment, LONG } from "./deployment.ts";

// Client threads run the built package.
beforeAll(prepareBuild, 300_000);

const authority = new TestAuthority();
const { ca } = authority;
const { cert, key } = authority.issue();
const OUT_OF_SPACE = { message: expect.stringContaining("out of space") };

interface Trial {
  /** A follower, if there is one. */
  readonly member: EtcdServer;
  readonly urls: readonly string[];
  /** Connects like a gRPC library, which sends no request before the server's SETTINGS. */
  connect(): Promise<H2Client>;
  fillDisk(): Promise<void>;
  freeDisk(): Promise<void>;
}

async function trial(names: readonly string[], config: EtcdConfig = {}): Promise<Trial> {
  const disks = new Map(names.map((name) => [name, new FailingDisk()]));
  const all = { listenClientUrls: "http://127.0.0.1:0", heartbeatInterval: 50, electionTimeout: 1000, ...config };
  const cluster = await startCluster(names, all, (name) => ({ disk: disks.get(name) }));
  onTestFinished(() => cluster.close());
  const leader = await cluster.leader();
  const members = [...cluster.members.values()];
  const member = members.find((one) => one !== leader) ?? leader;
  const disk = disks.get(member.name) as FailingDisk;
  const { port, protocol } = new URL(member.clientUrls[0] as string);
  return {
    member,
    urls: members.flatMap(({ clientUrls }) => clientUrls),
    async connect() {
      const socket = protocol === "https:" ? connect({ host: "127.0.0.1", port: Number(port), ca, ALPNProtocols: ["h2"] }) : undefined;
      if (socket !== undefined) await once(socket, "secureConnect");
      const client = new H2Client(Number(port), socket === undefined ? {} : { socket });
      onTestFinished(() => void client.socket.destroy());
      return client;
    },
    async fillDisk() {
      disk.full = true;
      await put(leader, "fills", "the disk").catch(() => undefined);
      await eventually("the member waits for space", () => member.status === "waiting");
    },
    async freeDisk() {
      disk.full = false;
      await eventually("the member serves again", () => member.status === "ready");
    },
  };
}

function clientOf(endpoints: readonly string[]): EtcdClient {
  const client = createClient({ endpoints, transport: grpc({ tls: { ca } }) });
  onTestFinished(() => client.close());
  return client;
}

const untilAccepted = (client: H2Client): Promise<void> => client.until(() => client.count(FrameType.SETTINGS) > 0);

describe("a member with a full disk", { timeout: 120_000 }, () => {
  it.each([
    ["plaintext", {}],
    ["client threads", { threads: 1 }],
    ["TLS", { listenClientUrls: "https://127.0.0.1:0", certFile: cert, keyFile: key }],
  ])("sends gRPC libraries to other members, and gives its reason to the rest: %s", async (_, config) => {
    const { member, urls, connect, fillDisk, freeDisk } = await trial(["a", "b", "c"], config);
    const [open, connected] = [await connect(), clientOf(urls)];
    await untilAccepted(open);
    for (let i = 0; i < 9; i++) await connected.put("key", "before");

    await fillDisk();
    const [fresh, requesting, single] = [await connect(), await connect(), clientOf(member.clientUrls)];
    expect(await requesting.unary("/etcdserverpb.KV/Range", Buffer.alloc(0))).toMatchObject({ status: "14" });
    await Promise.all([open.untilClosed(), fresh.untilClosed()]);
    expect(open.goAway?.code).toBe(0);
    expect(fresh.frames).toEqual([]);
    await expect(single.put("key", "single")).rejects.toMatchObject(OUT_OF_SPACE);
    // A client begins at a random endpoint.
    for (const client of [connected, ...Array.from({ length: 9 }, () => clientOf(urls))]) {
      for (let i = 0; i < 4; i++) await client.put("key", "during");
    }

    await freeDisk();
    await untilAccepted(await connect());
    await single.put("key", "after");
    await eventually("the client uses the member again", async () => {
      const { header } = await connected.put("key", "after");
      return header.memberId === member.server.memberId;
    });
  });

  it("keeps its clients if it is the only member", async () => {
    const { connect, fillDisk } = await trial(["a"]);
    const open = await connect();
    await untilAccepted(open);
    await fillDisk();
    await untilAccepted(await connect());
    expect(await open.unary("/etcdserverpb.KV/Range", Buffer.alloc(0))).toMatchObject({ status: "14" });
    expect(open.goAway).toBeUndefined();
  });
});

it("a member without a leader keeps its clients", { timeout: 120_000 }, async () => {
  const cluster = await startCluster(["a", "b"], { listenClientUrls: "http://127.0.0.1:0" });
  onTestFinished(() => cluster.close());
  await cluster.stop("b");
  const member = cluster.member("a");
  await eventually("it has no leader", () => member.leader === undefined);
  await using client = new H2Client(Number(new URL(member.clientUrls[0] as string).port));
  await untilAccepted(client);
});

describe("the probes of a member that has no store yet", LONG, () => {
  /** Each status, if the response has `reason`. Otherwise the response. */
  const probe = (url: string, reason: string): Promise<unknown[]> =>
    Promise.all(
      ["livez", "readyz", "health"].map(async (path) => {
        const response = await fetch(`${url}/${path}`, { signal: AbortSignal.timeout(20_000) });
        const text = await response.text();
        return text.includes(reason) ? response.status : text;
      }),
    );

  it("find it alive and not ready while it waits to join, and ready when it has joined", async () => {
    const deployment = await Deployment.create();
    const [url, founder] = [`http://${deployment.address(6)}`, deployment.address(0)];
    await using _ = await deployment.waiting(1, [0, 1], founder, { listenMetricsUrls: url });
    expect(await probe(url, founder)).toEqual(["ok\n", 503, 503]);
    expect((await fetch(`${url}/metrics`)).status).toBe(200);
    await deployment.start(0, [0, 1]);
    await eventually("it is ready", async () => (await fetch(`${url}/readyz`)).ok);
  });

  it("find it alive and not ready while it cannot restore its backup", async () => {
    const deployment = await Deployment.create();
    const url = `http://${deployment.address(6)}`;
    writeFileSync(`${deployment.root}/bucket`, "");
    await using _ = await deployment.waiting(0, [0], "bucket", { ...backupIn(deployment), listenMetricsUrls: url });
    expect(await probe(url, "bucket")).toEqual(["ok\n", 503, 503]);
  });
});

it("the recovery command says what to do on a full disk", LONG, async () => {
  const dataDirectory = (await Deployment.create()).dataDir(0);
  mkdirSync(`${dataDirectory}/member`, { recursive: true });
  const disk = Object.assign(new FailingDisk(), { full: true });
  const recovering = recover({
    ...{ dataDirectory, disk, clock: systemClock(), random: systemRandom(), waitMs: 1000 },
    wish: { from: { kind: "newest" }, withoutBackup: false },
    onProgress: () => undefined,
    confirm: () => Promise.resolve(false),
  });
  await expect(recovering).rejects.toThrow(`${dataDirectory} is out of space; free some space`);
});
