/** Large ranges over real connections, on a member that can hold a response of 24 MiB at most. */
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { mkdtemp, readdir, readFile, rm, writeFile } from "node:fs/promises";
import { type ClientHttp2Stream, connect, type IncomingHttpHeaders } from "node:http2";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { beforeAll, beforeEach, describe, expect, onTestFinished, test, vi } from "vitest";
import type { ClusterReport } from "../../../src/api/diagnostics.contract.ts";
import * as api from "../../../src/api/index.ts";
import { type Logger, silentLogger } from "../../../src/base/logger.ts";
import { Flow } from "../../../src/base/scheduler/flow.ts";
import { Scheduler } from "../../../src/base/scheduler/scheduler.ts";
import { nextTurn } from "../../../src/base/system/next-turn.ts";
import { grpc } from "../../../src/client/grpc/index.ts";
import { createClient, mayHaveHappened, op } from "../../../src/client/index.ts";
import { type EtcdServer, startEtcd } from "../../../src/embed/start-etcd.ts";
import { diagnose } from "../../../src/observability/doctor/index.ts";
import type { CallContext } from "../../../src/server/index.ts";
import { type Backend, BackendClosedError } from "../../../src/storage/backend/index.ts";
import { framed, lengthIn, PREFIX_BYTES } from "../../../src/transports/grpc/message-reader.ts";
import { prepareBuild } from "../../support/built.ts";
import { eventually } from "../../support/waiting.ts";

const VALUE_BYTES = 100_000;
const VALUES = Array.from({ length: 300 }, () => randomBytes(VALUE_BYTES));
const PIECE_BYTES = 256 << 10;
const { range: RANGE, rangeStream: RANGE_STREAM } = api.KvService;
const keyOf = (n: number): string => `item/${1000 + n}`;
const firstItems = (count: number): api.RangeRequest =>
  api.RangeRequest.create({ key: Buffer.from(keyOf(0)), rangeEnd: Buffer.from(keyOf(count)) });

let member: EtcdServer;
let dataDir: string;
const warnings: string[] = [];

async function start(threads: number): Promise<() => Promise<void>> {
  // A client thread runs the built package.
  if (threads > 0) prepareBuild();
  const logger: Logger = {
    ...silentLogger,
    warn: (fields, message) => warnings.push(`${message} ${JSON.stringify(fields)}`),
    child: () => logger,
  };
  dataDir = await mkdtemp(join(tmpdir(), "holdfast-transfer-"));
  const listenClientUrls = ["http://127.0.0.1:0"];
  member = await startEtcd({ dataDir, listenClientUrls, listenPeerUrls: [], memoryLimitBytes: 96 * 1024 ** 2, threads, logger });
  await member.ready;
  for (const [n, value] of VALUES.entries()) await member.client.raw().put(keyOf(n), value);
  return () => member.close().finally(() => rm(dataDir, { recursive: true, force: true }));
}

function expectNoReadIsLeft(): void {
  // It runs after the test's own cleanup.
  onTestFinished(async () => {
    await eventually("no read is left", () => member.server.pool.usedBytes === 0 && member.server.store.readerCount === 0);
  });
}

interface Received {
  /** The gRPC status, or "reset". */
  readonly status: string;
  /** Those of the complete messages. */
  readonly kvs: api.KeyValue[];
}

/** Starts a call, and resolves when its response has begun. Nothing is read before `receive`. */
async function begin(method: typeof RANGE | typeof RANGE_STREAM, request: api.RangeRequest, headers = {}): Promise<ClientHttp2Stream> {
  const session = connect(member.clientUrls[0] as string).on("error", () => undefined);
  onTestFinished(() => session.destroy());
  const stream = session.request({ ":method": "POST", ":path": method.path, "content-type": "application/grpc", ...headers });
  stream.on("error", () => undefined).end(framed(api.RangeRequest.encode(request), 0));
  await once(stream, "response");
  return stream;
}

async function receive(method: typeof RANGE | typeof RANGE_STREAM, stream: ClientHttp2Stream): Promise<Received> {
  const chunks: Buffer[] = [];
  let status = "reset";
  stream.on("data", (chunk: Buffer) => chunks.push(chunk));
  stream.on("trailers", (trailers: IncomingHttpHeaders) => {
    status = `${trailers["grpc-status"]} ${decodeURIComponent(String(trailers["grpc-message"] ?? ""))}`.trim();
  });
  if (!stream.destroyed) await new Promise((resolve) => stream.on("close", resolve));
  const bytes = Buffer.concat(chunks);
  const kvs: api.KeyValue[] = [];
  for (let at = 0; at + PREFIX_BYTES <= bytes.length && at + PREFIX_BYTES + lengthIn(bytes, at) <= bytes.length;) {
    const message = bytes.subarray(at + PREFIX_BYTES, at + PREFIX_BYTES + lengthIn(bytes, at));
    kvs.push(
      ...((method === RANGE ? api.RangeResponse.decode(message) : api.RangeStreamResponse.decode(message).rangeResponse)?.kvs ?? []),
    );
    at += PREFIX_BYTES + message.length;
  }
  return { status, kvs };
}

function expectItems({ status, kvs }: Received, count: number): void {
  expect([status, kvs.length]).toEqual(["0", count]);
  expect(kvs.findIndex(({ key, value }, n) => Buffer.from(key).toString() !== keyOf(n) || !VALUES[n]?.equals(value))).toBe(-1);
}

/** Replaces two items, and resolves when a compaction has removed their former rows. */
async function replaceAndCompact(): Promise<void> {
  const client = member.client.raw();
  for (const n of [9, 99]) await client.put(keyOf(n), Buffer.from("newer"));
  const { rowCount, revision } = member.server.store;
  await member.services.kv.compact({ revision, physical: true }, {});
  expect(member.server.store.rowCount).toBeLessThan(rowCount);
  onTestFinished(async () => {
    for (const n of [9, 99]) await client.put(keyOf(n), VALUES[n] as Buffer);
  });
}

describe.each([0, 1])("with %i client threads", { timeout: 120_000 }, (threads) => {
  beforeAll(() => start(threads), 120_000);
  beforeEach(expectNoReadIsLeft);

  test.for([RANGE, RANGE_STREAM])("$path sends a list that is larger than the member could hold", async (method) => {
    expectItems(await receive(method, await begin(method, firstItems(300))), 300);
  });

  test.for([RANGE, RANGE_STREAM])("each stalled reader of $path holds one piece, and delays no other list", async (method) => {
    const stalled = await Promise.all(Array.from({ length: 8 }, () => begin(method, firstItems(100))));
    expectItems(await receive(method, await begin(method, firstItems(100))), 100);
    await eventually("only the stalled readers hold memory", () => member.server.pool.usedBytes === stalled.length * PIECE_BYTES);
    for (const stream of stalled) expectItems(await receive(method, stream), 100);
  });

  test("K7: a compaction passes a stalled reader, which then still gets its revision", async () => {
    const stream = await begin(RANGE, firstItems(100));
    await replaceAndCompact();
    expectItems(await receive(RANGE, stream), 100);
  });

  test("the rest of a page does not wait for the memory of long lists", async () => {
    const lists = member.server.pool.open("list");
    lists.resize(member.server.pool.capacityBytes / 2);
    const stream = await begin(RANGE, firstItems(15));
    lists.resize(member.server.pool.capacityBytes);
    await replaceAndCompact().finally(() => lists.release());
    expectItems(await receive(RANGE, stream), 15);
  });

  test("a compaction passes a stalled RangeStream, which finishes its chunk and then fails as in etcd", async () => {
    const stream = await begin(RANGE_STREAM, firstItems(100));
    await replaceAndCompact();
    const { status, kvs } = await receive(RANGE_STREAM, stream);
    expect(status).toBe("11 etcdserver: mvcc: required revision has been compacted");
    expectItems({ status: "0", kvs }, 10);
  });

  test("a stalled reader whose rest does not fit into memory gets an error, and no shorter list", async () => {
    const stream = await begin(RANGE, firstItems(300));
    await replaceAndCompact();
    expect(await receive(RANGE, stream)).toEqual({ status: "11 etcdserver: mvcc: required revision has been compacted", kvs: [] });
  });

  test("a reader whose deadline passes is released before it reads its status", async () => {
    const stream = await begin(RANGE, firstItems(300), { "grpc-timeout": "3S" });
    await eventually("the read has ended", () => member.server.store.readerCount === 0);
    expect(await receive(RANGE, stream)).toMatchObject({ status: expect.stringMatching(/^4 /), kvs: [] });
  });

  test.for([RANGE, RANGE_STREAM])("a canceled call of $path unpins its revision", async (method) => {
    const stream = await begin(method, firstItems(300));
    expect(member.server.store.readerCount).toBe(1);
    stream.close(8);
    await eventually("the read has ended", () => member.server.store.readerCount === 0);
  });

  test("our own client reports a failure midway as an error", async () => {
    const backend = member.server.state.backend as Required<Backend>;
    const readRows = backend.readRows.bind(backend);
    let reads = 0;
    const failure = api.rpcError("no-leader");
    const spy = vi.spyOn(backend, "readRows").mockImplementation((wanted) => (++reads === 5 ? Promise.reject(failure) : readRows(wanted)));
    onTestFinished(() => spy.mockRestore());
    const client = createClient({ endpoints: member.clientUrls, transport: grpc() });
    onTestFinished(() => client.close());
    const list = client.raw().range("item/", { prefix: true, limit: 100, retry: "never" });
    await expect(list).rejects.toMatchObject({ reason: "no-leader" });
  });

  test("a response that is too large is logged, and shown by doctor", async () => {
    const client = createClient({ endpoints: member.clientUrls });
    onTestFinished(() => client.close());
    await expect(client.raw().range("item/", { prefix: true })).rejects.toThrow("larger than max");
    expect(warnings.at(-1)).toMatch(/^a response is too large to send.*"client":"127.0.0.1","key":"item\/"/);
    const report = JSON.parse((await member.services.diagnostics.report({}, {})).json) as ClusterReport;
    expect(diagnose(report).findings.map(({ check }) => check)).toContain("response-size");
  });

  test("a write whose response is too large has happened, and its error does not deny that", async () => {
    const endpoints = member.clientUrls;
    const remote = [createClient({ endpoints }), createClient({ endpoints, transport: grpc() })];
    for (const client of remote) onTestFinished(() => client.close());
    for (const [n, client] of [member.client, ...remote].entries()) {
      const write = client
        .txn()
        .do(op.put("written", `${n}`), op.range("item/", { prefix: true }))
        .commit();
      const error = await write.catch((error: unknown) => error);
      expect([String(error), mayHaveHappened(error)]).toEqual([expect.stringContaining("larger than max"), true]);
      expect((await client.get("written"))?.value).toBe(`${n}`);
    }
    await using small = createClient({ endpoints, transport: grpc({ messageBytesMax: 1000 }) });
    await small.put("written", "x".repeat(2000));
    const error = await small.delete("written", { previous: true }).catch((error: unknown) => error);
    expect([String(error), mayHaveHappened(error)]).toEqual([expect.stringContaining("larger than max"), true]);
    expect(await small.get("written")).toBeUndefined();
  });
});

describe("during a response", { timeout: 120_000 }, () => {
  beforeEach(() => start(0), 120_000);

  test("damage in a later row fails the call", async () => {
    const stream = await begin(RANGE, firstItems(100));
    const files = await readdir(dataDir, { recursive: true });
    for (const path of files.filter((name) => name.endsWith(".seg")).map((name) => join(dataDir, name))) {
      const bytes = await readFile(path);
      const at = bytes.indexOf(VALUES[80] as Buffer);
      if (at >= 0) await writeFile(path, bytes.fill(0, at, at + 8), { flag: "r+" });
    }
    const { status, kvs } = await receive(RANGE, stream);
    expect([status === "0", kvs]).toEqual([false, []]);
  });
});

describe("the scheduler", { timeout: 120_000 }, () => {
  beforeAll(() => start(0), 120_000);

  test.for([
    ["lists of three large values", firstItems(3)],
    ["gets of one large value", api.RangeRequest.create({ key: Buffer.from(keyOf(0)) })],
  ] as const)("starts few %s at a time, although they are cached", async ([, request]) => {
    const context = (): CallContext => ({ flow: new Flow("a"), form: "wire", carry: (bytes) => bytes.release() });
    await member.client.raw().range("item/", { prefix: true, limit: 3 });
    await nextTurn();
    let done = 0;
    const reads = Array.from({ length: 100 }, () => member.services.kv.range(request, context()).then(() => (done += 1)));
    for (let n = 0; n < 100; n += 1) await undefined;
    expect(done).toBeLessThanOrEqual(20);
    await Promise.all(reads);
  });

  test.for([firstItems(100), api.RangeRequest.create({ key: Buffer.from(keyOf(250)) })])(
    "a read does not fail before its scan while a snapshot replaces the store (%#)",
    async (request) => {
      const { scheduler, state } = member.server;
      const closed = vi.spyOn(state.backend, "valueBytes").mockImplementation(() => {
        throw new BackendClosedError();
      });
      const scan = vi.spyOn(scheduler, "scan").mockImplementation((...args) => {
        closed.mockRestore();
        return Scheduler.prototype.scan.apply(scheduler, args);
      });
      onTestFinished(() => [closed, scan].forEach((spy) => void spy.mockRestore()));
      const { count } = await member.services.kv.range(request, { flow: new Flow("a"), form: "wire" });
      expect(count).toBe(request.rangeEnd.length === 0 ? 1 : 100);
    },
  );
});
