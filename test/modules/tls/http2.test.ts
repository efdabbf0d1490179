/**
 * What is served over HTTP/2 on ports with TLS: everything, as from etcd; without TLS gRPC alone.
 */
import { once } from "node:events";
import * as http2 from "node:http2";
import { connect as connectTls } from "node:tls";
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest";
import { grpc } from "../../../src/client/grpc/index.ts";
import { createClient } from "../../../src/client/index.ts";
import { TestAuthority } from "../../support/certificates.ts";
import { eventually } from "../../support/waiting.ts";
import { ask, type SecureMember, secureMember } from "./support.ts";

const authority = new TestAuthority();
const { ca } = authority;
const { cert, key } = authority.issue();
const files = { certFile: cert, keyFile: key };
let member: SecureMember;

beforeAll(async () => {
  member = await secureMember({ ...files, listenMetricsUrls: "https://127.0.0.1:0" });
});
afterAll(() => member[Symbol.asyncDispose]());

interface Answer {
  readonly status: number;
  readonly headers: http2.IncomingHttpHeaders;
  readonly text: string;
}

function open(url: string, options: http2.SecureClientSessionOptions = {}): http2.ClientHttp2Session {
  const session = http2.connect(url, { ca, ...options });
  session.on("error", () => undefined);
  onTestFinished(() => session.destroy());
  return session;
}

function send(session: http2.ClientHttp2Session, headers: http2.OutgoingHttpHeaders, body?: string | Buffer): Promise<Answer> {
  return new Promise((resolve, reject) => {
    const stream = session.request(headers, { endStream: body === undefined });
    let answer: http2.IncomingHttpHeaders = {};
    const pieces: Buffer[] = [];
    stream.on("response", (found) => {
      answer = found;
    });
    stream.on("data", (piece: Buffer) => pieces.push(piece));
    stream.on("end", () => resolve({ status: Number(answer[":status"]), headers: answer, text: Buffer.concat(pieces).toString() }));
    stream.on("error", reject);
    if (body !== undefined) stream.end(body);
  });
}

const post = (path: string, more: http2.OutgoingHttpHeaders = {}): http2.OutgoingHttpHeaders => ({
  ":method": "POST",
  ":path": path,
  ...more,
});
const base64 = (text: string): string => Buffer.from(text).toString("base64");

/** Frames of gRPC with one message. */
const framed = (message: Buffer): Buffer => {
  const frame = Buffer.alloc(5 + message.byteLength);
  frame.writeUInt32BE(message.byteLength, 1);
  message.copy(frame, 5);
  return frame;
};

describe("over TLS", () => {
  it("HTTP/2 is chosen whenever the client offers it", async () => {
    const chosen = async (protocols: string[]): Promise<unknown> => {
      const socket = connectTls({ ca, host: "127.0.0.1", port: member.port, ALPNProtocols: protocols });
      onTestFinished(() => void socket.destroy());
      await once(socket, "secureConnect");
      return socket.alpnProtocol;
    };
    expect([await chosen(["http/1.1", "h2"]), await chosen(["h2"]), await chosen(["http/1.1"])]).toEqual(["h2", "h2", "http/1.1"]);
  });

  it("JSON, health and gRPC share a connection, and respond as over HTTP/1.1", async () => {
    const session = open(member.url);
    const put = JSON.stringify({ key: base64("a"), value: base64("1") });
    const answers = await Promise.all([
      send(session, { ":path": "/version" }),
      send(session, { ":path": "/health" }),
      send(session, post("/v3/kv/put"), put),
      send(session, { ":path": "/nothing" }),
      send(session, { ":method": "HEAD", ":path": "/version" }),
      send(session, post("/v3/kv/range", { "content-length": 3 }), "{]}"),
    ]);
    expect(answers.map(({ status }) => status)).toEqual([200, 200, 200, 404, 405, 400]);
    expect(answers[0]?.text).toBe((await ask(`${member.url}/version`, { ca })).text);
    expect(answers[2]?.text).toContain('"revision":');
    expect([answers[4]?.text, answers[0]?.headers["transfer-encoding"], answers[0]?.headers.connection]).toEqual([
      "",
      undefined,
      undefined,
    ]);

    // RangeRequest with the key "a".
    const range = await send(
      session,
      post("/etcdserverpb.KV/Range", { "content-type": "application/grpc", te: "trailers" }),
      framed(Buffer.from("\x0a\x01a")),
    );
    expect([range.headers["content-type"], range.text.includes("1")]).toEqual(["application/grpc", true]);
  });

  it("a watch streams, and ends with its request", async () => {
    await using client = createClient({ endpoints: [member.url], transport: grpc({ tls: { ca } }) });
    const session = open(member.url);
    const watchers = async (): Promise<number> =>
      Number(/^etcd_debugging_mvcc_watcher_total (\d+)$/m.exec((await ask(`${member.url}/metrics`, { ca })).text)?.[1]);
    const before = await watchers();
    // As many as a browser cannot have over HTTP/1.1.
    const streams = Array.from({ length: 20 }, () => session.request(post("/v3/watch")));
    const lines = streams.map((stream) => {
      let text = "";
      stream.on("data", (piece: Buffer) => {
        text += piece.toString();
      });
      stream.write(JSON.stringify({ create_request: { key: base64("w") } }));
      return () => text.split("\n").filter((line) => line !== "");
    });
    await eventually("all are created", () => lines.every((read) => read()[0]?.includes('"created":true')));
    await client.put("w", "1");
    await eventually("all are told", () => lines.every((read) => read()[1]?.includes(base64("w"))));
    expect(await watchers()).toBe(before + 20);
    for (const stream of streams) stream.close(http2.constants.NGHTTP2_CANCEL);
    await eventually("nobody watches", async () => (await watchers()) === before);
  });

  it("large bodies go both ways, also to a client that reads slowly", async () => {
    const value = base64("0123456789".repeat(100_000));
    const session = open(member.url, { settings: { initialWindowSize: 1000 } });
    expect((await send(session, post("/v3/kv/put"), JSON.stringify({ key: base64("large"), value }))).status).toBe(200);
    const answer = await send(session, post("/v3/kv/range"), JSON.stringify({ key: base64("large") }));
    expect(answer.text.includes(value)).toBe(true);
  });

  it("a request that HTTP/1.1 cannot express is rejected, and the others continue", async () => {
    const session = open(member.url);
    expect((await send(session, { ":path": "/a b" })).status).toBe(400);
    expect((await send(session, { ":path": "/health" })).status).toBe(200);
  });

  it("a connection has a thousand requests at a time, and others when those have ended", async () => {
    const session = open(member.url);
    const streams = Array.from({ length: 1000 }, () => session.request(post("/v3/watch"), { endStream: false }));
    const gone = streams.map((stream) =>
      once(
        stream.on("error", () => undefined),
        "close",
      ),
    );
    expect((await send(session, { ":path": "/version" })).status).toBe(429);
    for (const stream of streams) stream.close(http2.constants.NGHTTP2_CANCEL);
    await Promise.all(gone);
    await eventually("there is room again", async () => (await send(session, { ":path": "/version" })).status === 200);
  });

  it("ports for HTTP alone speak it, too", async () => {
    await using split = await secureMember({ ...files, listenClientHttpUrls: "https://127.0.0.1:0" });
    expect(split.server.clientUrls).toHaveLength(1);
    // There nothing but gRPC is served.
    const refused = await send(open(split.url), { ":path": "/health" });
    expect(refused.status).toBe(415);
  });
});

it("plaintext HTTP/2 serves only gRPC", async () => {
  await using plain = await secureMember({ listenClientUrls: "http://127.0.0.1:0" });
  expect((await send(open(plain.url), { ":path": "/health" })).status).toBe(415);
});
