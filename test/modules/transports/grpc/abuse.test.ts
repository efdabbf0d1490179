/** What clients must not be able to do: whoever breaks the protocol or its limits is disconnected or refused, and leaves memory, time and everybody else alone. */

import { describe, expect, it } from "vitest";
import { createHttp2Transport } from "../../../../src/transports/grpc/http2/http2-transport.ts";
import { ManualClock } from "../http/support.ts";
import { Flag, Frame, grpcFrame, H2Client, hpackInteger, plainBlock, requestBlock, requestFields } from "./h2-client.ts";
import { eventually, type RawCall, settle, testTransport } from "./support.ts";

const make = createHttp2Transport;
const ECHO = { onEnded: (call: RawCall): void => call.call.respond(call.bytes, false) };
const Code = { PROTOCOL: 1, FLOW_CONTROL: 3, STREAM_CLOSED: 5, FRAME_SIZE: 6, REFUSED: 7, COMPRESSION: 9, CALM: 11 };

/** Another client must be served as if nothing was. */
async function othersAreServed(port: number): Promise<void> {
  await using other = new H2Client(port);
  expect((await other.unary("/a.B/C", Buffer.from("m"))).status).toBe("0");
}

function uint32(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32BE(value);
  return bytes;
}

function setting(id: number, value: number): Buffer {
  return Buffer.concat([Buffer.from([0, id]), uint32(value)]);
}

describe("headers", () => {
  it("that grow when decoded are rejected, and end the connection when there are more of them", async () => {
    await using server = await testTransport(make, { ...ECHO, limits: { headerListBytesMax: 1_000_000 } });
    await using client = new H2Client(server.port);
    // One large entry for the table, then a reference of one byte for each of many copies.
    const large = Buffer.concat([
      Buffer.from([0x40]),
      hpackInteger(1, 7, 0),
      Buffer.from("x"),
      hpackInteger(4000, 7, 0),
      Buffer.alloc(4000, "y"),
    ]);
    await client.finished(client.openBlock(Buffer.concat([requestBlock("/a.B/C"), large]), { endStream: true }));
    const bomb = Buffer.concat([requestBlock("/a.B/C"), Buffer.alloc(16_000, 0x80 | 62)]);
    expect((await client.finished(client.openBlock(bomb, { endStream: true }))).resetCode).toBe(Code.CALM);
    expect(client.goAway).toBeUndefined();
    const id = client.nextId();
    client.frame(Frame.HEADERS, 0, id, bomb);
    client.frame(Frame.CONTINUATION, Flag.END_HEADERS, id, Buffer.alloc(1, 0x80 | 62));
    await client.until(() => client.goAway !== undefined);
    expect(client.goAway).toMatchObject({ code: Code.CALM, debug: "header list too large" });
    expect(server.calls.length).toBe(1);
    await othersAreServed(server.port);
  });

  it("endless one-byte fields are read only as far as their list may be long (CVE-2024-27316)", async () => {
    await using server = await testTransport(make, ECHO);
    await using client = new H2Client(server.port);
    await client.until(() => client.frames.length > 0);
    const id = client.nextId();
    const piece = Buffer.alloc(16_384, 0x82);
    client.frame(Frame.HEADERS, 0, id, piece);
    for (let i = 1; i < 15 * 64; i++) client.frame(Frame.CONTINUATION, 0, id, piece);
    await client.until(() => client.goAway !== undefined);
    expect(client.goAway).toMatchObject({ code: Code.CALM, debug: "header list too large" });
    // 16 MiB of list are less than 500 kB of such fields; the rest came while the connection was on its way out.
    expect(server.budget.used).toBe(0);
    await othersAreServed(server.port);
  });

  it("that are too large are rejected, and the connection continues", async () => {
    await using server = await testTransport(make, { ...ECHO, limits: { headerListBytesMax: 20_000 } });
    await using client = new H2Client(server.port);
    // Within the block limit by references, beyond the list limit when decoded.
    const large = Buffer.concat([
      Buffer.from([0x40]),
      hpackInteger(1, 7, 0),
      Buffer.from("x"),
      hpackInteger(3000, 7, 0),
      Buffer.alloc(3000, "y"),
    ]);
    expect((await client.finished(client.openBlock(Buffer.concat([requestBlock("/a.B/C"), large]), { endStream: true }))).status).toBe("0");
    const refused = await client.finished(
      client.openBlock(Buffer.concat([requestBlock("/a.B/C"), Buffer.alloc(8, 0x80 | 62)]), { endStream: true }),
    );
    expect(refused.resetCode).toBe(Code.CALM);
    expect((await client.unary("/a.B/C", Buffer.alloc(0))).status).toBe("0");
    expect(server.calls.length).toBe(2);
  });

  it("a megabyte of headers is accepted, as in etcd", async () => {
    await using server = await testTransport(make, ECHO);
    await using client = new H2Client(server.port);
    const token = "t".repeat(1_000_000);
    const block = requestBlock("/a.B/C", { token });
    const id = client.nextId();
    client.frame(Frame.HEADERS, Flag.END_STREAM, id, block.subarray(0, 16_384));
    for (let at = 16_384; at < block.byteLength; at += 16_384) {
      client.frame(Frame.CONTINUATION, at + 16_384 >= block.byteLength ? Flag.END_HEADERS : 0, id, block.subarray(at, at + 16_384));
    }
    await eventually(() => server.calls.length === 1);
    expect(server.calls[0]?.head.token).toBe(token);
    expect(server.budget.used).toBe(0);
  });

  const malformed: readonly (readonly [string, readonly (readonly [string, string])[]])[] = [
    ["capital letters", [...requestFields("/a.B/C"), ["X-Foo", "1"]]],
    ["an unknown pseudo field", [[":foo", "1"], ...requestFields("/a.B/C")]],
    ["a pseudo field of answers", [[":status", "200"], ...requestFields("/a.B/C")]],
    ["a pseudo field behind others", [...requestFields("/a.B/C", { ":path": undefined }), [":path", "/a.B/C"]]],
    ["two paths", [[":path", "/x"], ...requestFields("/a.B/C")]],
    ["no path", requestFields("/a.B/C", { ":path": undefined })],
    ["an empty path", requestFields("")],
    ["no method", requestFields("/a.B/C", { ":method": undefined })],
    ["no scheme", requestFields("/a.B/C", { ":scheme": undefined })],
    ["connection", requestFields("/a.B/C", { connection: "close" })],
    ["transfer-encoding", requestFields("/a.B/C", { "transfer-encoding": "chunked" })],
    ["te: gzip", requestFields("/a.B/C", { te: "gzip" })],
    ["a line break", requestFields("/a.B/C", { token: "a\r\nb" })],
    ["a zero", requestFields("/a.B/C", { token: "a\0b" })],
    ["an empty name", [...requestFields("/a.B/C"), ["", "x"]]],
    ["a name with a space", [...requestFields("/a.B/C"), ["a b", "x"]]],
    ["a length that is none", requestFields("/a.B/C", { "content-length": "-1" })],
    ["two lengths", [...requestFields("/a.B/C", { "content-length": "1" }), ["content-length", "2"]]],
    ["a length, and no data", requestFields("/a.B/C", { "content-length": "1" })],
  ];
  for (const [what, fields] of malformed) {
    it(`headers with ${what} are rejected`, async () => {
      await using server = await testTransport(make, ECHO);
      await using client = new H2Client(server.port);
      expect((await client.finished(client.openBlock(plainBlock(fields), { endStream: true }))).resetCode).toBe(Code.PROTOCOL);
      expect(server.calls.length).toBe(0);
      expect((await client.unary("/a.B/C", Buffer.alloc(0))).status).toBe("0");
    });
  }
});

describe("time", () => {
  it("is limited for the preface, the settings and the rest of a header block", async () => {
    const clock = new ManualClock();
    await using server = await testTransport(make, { clock, ...ECHO });
    await using fine = new H2Client(server.port);
    expect((await fine.unary("/a.B/C", Buffer.alloc(0))).status).toBe("0");
    await using inBlock = new H2Client(server.port);
    expect((await inBlock.unary("/a.B/C", Buffer.alloc(0))).status).toBe("0");
    inBlock.frame(Frame.HEADERS, 0, 3, requestBlock("/a.B/C"));
    const { connect } = await import("node:net");
    const silent = connect(server.port, "127.0.0.1");
    let closed = false;
    silent.on("close", () => {
      closed = true;
    });
    silent.resume();
    silent.write("PRI * HT");
    await eventually(() => server.transport.connections === 3);
    await settle();
    clock.advance(9000);
    await settle();
    expect(closed || inBlock.closed).toBe(false);
    clock.advance(2100);
    await eventually(() => closed && inBlock.closed);
    expect(fine.closed).toBe(false);
  });

  it("a pause of this process does not count towards timeouts", async () => {
    const clock = new ManualClock();
    await using server = await testTransport(make, { clock, ...ECHO, limits: { keepaliveIntervalMs: 5000, keepaliveTimeoutMs: 3000 } });
    await using client = new H2Client(server.port);
    await client.until(() => client.frames.length >= 3);
    clock.advance(6000);
    await client.until(() => client.count(Frame.PING) === 1);
    client.frame(Frame.HEADERS, 0, client.nextId(), requestBlock("/a.B/C"));
    // Both the answer to the ping and the rest of the headers come late, or wait to be read.
    clock.stall(60_000);
    await settle();
    client.frame(Frame.CONTINUATION, Flag.END_HEADERS, 1);
    await eventually(() => server.calls.length === 1);
    clock.advance(1000);
    await settle();
    expect(client.closed).toBe(false);
  });

  it("is limited for requests that do not become complete, and only for those", async () => {
    const clock = new ManualClock();
    await using server = await testTransport(make, {
      clock,
      onOpen: (call) => {
        call.incomplete = call.head.path === "/incomplete";
      },
    });
    await using client = new H2Client(server.port);
    const [slow, stream] = [client.open("/incomplete"), client.open("/stream")];
    await eventually(() => server.calls.length === 2);
    clock.advance(299_000);
    await settle();
    expect(client.answer(slow).over).toBe(false);
    clock.advance(2100);
    await client.until(() => client.answer(slow).resetCode === 8);
    expect(client.answer(stream).over).toBe(false);
    expect(server.calls[0]?.isGone).toBe(true);
  });

  it("an idle connection gets a ping, and a missing ack closes the connection", async () => {
    const clock = new ManualClock();
    await using server = await testTransport(make, { clock, limits: { keepaliveIntervalMs: 10_000, keepaliveTimeoutMs: 3000 } });
    await using alive = new H2Client(server.port);
    await using dead = new H2Client(server.port, { autoAck: false });
    await eventually(() => server.transport.connections === 2);
    await alive.until(() => alive.frames.length >= 3);
    await dead.until(() => dead.frames.length >= 3);
    clock.advance(9000);
    await settle();
    expect(dead.count(Frame.PING)).toBe(0);
    clock.advance(2100);
    await dead.until(() => dead.count(Frame.PING) === 1);
    await alive.until(() => alive.count(Frame.PING) === 1);
    await settle();
    clock.advance(4100);
    await dead.untilClosed();
    expect(alive.closed).toBe(false);
  });
});

/** Sends a ping and waits for its answer, which waits a little for something to go with. */
async function answered(client: H2Client, clock: ManualClock): Promise<void> {
  const before = client.count(Frame.PING);
  client.ping();
  while (!client.closed && client.count(Frame.PING) === before) {
    await new Promise((resolve) => setImmediate(resolve));
    clock.advance(1);
  }
}

describe("pings of clients", () => {
  it("too often without calls end the connection at the fourth", async () => {
    await using server = await testTransport(make, ECHO);
    await using client = new H2Client(server.port);
    for (let i = 0; i < 3; i++) {
      client.ping();
      await client.until(() => client.count(Frame.PING) === i + 1);
    }
    expect(client.goAway).toBeUndefined();
    client.ping();
    await client.until(() => client.goAway !== undefined);
    expect(client.goAway).toMatchObject({ code: Code.CALM, debug: "too_many_pings" });
    await client.untilClosed();
  });

  it("with open calls, pings may come every five seconds, and always after something was sent", async () => {
    const clock = new ManualClock();
    await using server = await testTransport(make, { clock });
    await using client = new H2Client(server.port);
    client.open("/watch");
    await eventually(() => server.calls.length === 1);
    for (let i = 0; i < 10; i++) {
      clock.advance(5000);
      await answered(client, clock);
    }
    for (let i = 0; i < 10; i++) {
      server.calls[0]?.call.send(grpcFrame(Buffer.from("event")), false);
      await client.until(() => (client.answers.get(1)?.messages.length ?? 0) === i + 1);
      await answered(client, clock);
    }
    clock.advance(1000);
    for (let i = 0; i < 3; i++) client.ping();
    await client.until(() => client.goAway !== undefined);
    expect(client.goAway).toMatchObject({ debug: "too_many_pings" });
  });
});

describe("bandwidth pings", () => {
  it("after each response are always allowed, because gRPC's Go and Java libraries send them", async () => {
    // Its time hardly moves: next to nothing is forgiven because time has passed.
    const clock = new ManualClock();
    await using server = await testTransport(make, { clock });
    await using client = new H2Client(server.port);
    const id = client.open("/watch");
    await eventually(() => server.calls.length === 1);
    const event = grpcFrame(Buffer.from("event"));
    for (let i = 1; i <= 4000 && !client.closed; i++) {
      server.calls[0]?.call.send(event, false);
      await client.until(() => client.closed || client.answer(id).dataFrames === i);
      client.frames.length = 0;
      client.windowUpdate(id, event.byteLength);
      await answered(client, clock);
    }
    expect(client.goAway).toBeUndefined();
    expect(client.answer(id).dataFrames).toBe(4000);
  });
});

describe("windows", () => {
  it("overrunning a window ends the stream or the connection", async () => {
    await using server = await testTransport(make, { onOpen: ({ call }) => call.pause() });
    await using client = new H2Client(server.port);
    const id = client.open("/a.B/C");
    client.data(id, Buffer.alloc(65_536));
    expect((await client.finished(id)).resetCode).toBe(Code.FLOW_CONTROL);
    await eventually(() => server.calls[0]?.isGone === true && server.budget.used === 0);
    const others = Array.from({ length: 140 }, () => client.open("/a.B/C"));
    await eventually(() => server.calls.length === 141);
    for (const other of others) client.data(other, Buffer.alloc(65_000));
    // The connection's window goes on while the streams' are full: a call that does not read holds up nobody.
    await eventually(() => server.budget.used === 140 * 65_000);
    expect(client.goAway).toBeUndefined();
    client.socket.destroy();
    await eventually(() => server.budget.used === 0);
  });

  it("a window update that overflows or is zero is an error", async () => {
    await using server = await testTransport(make);
    await using client = new H2Client(server.port);
    const [one, two] = [client.open("/a.B/C"), client.open("/a.B/C")];
    client.windowUpdate(one, 0x7fffffff);
    expect((await client.finished(one)).resetCode).toBe(Code.FLOW_CONTROL);
    client.windowUpdate(two, 0);
    expect((await client.finished(two)).resetCode).toBe(Code.PROTOCOL);
    client.windowUpdate(0, 0x7fffffff);
    await client.until(() => client.goAway !== undefined);
    expect(client.goAway?.code).toBe(Code.FLOW_CONTROL);
    await using other = new H2Client(server.port);
    other.windowUpdate(0, 0);
    await other.until(() => other.goAway !== undefined);
    expect(other.goAway?.code).toBe(Code.PROTOCOL);
  });

  it("sending waits while a window is negative", async () => {
    await using server = await testTransport(make);
    await using client = new H2Client(server.port, { autoWindow: false });
    const id = client.open("/a.B/C", {}, { endStream: true });
    await eventually(() => server.calls.length === 1);
    server.calls[0]?.call.send(grpcFrame(Buffer.alloc(10_000)), false);
    await client.until(() => client.answer(id).messages.length === 1);
    client.frame(Frame.SETTINGS, 0, 0, setting(4, 1000));
    await client.until(() => client.count(Frame.SETTINGS) === 3);
    server.calls[0]?.call.send(grpcFrame(Buffer.alloc(100)), false);
    await settle();
    expect(client.answer(id).messages.length).toBe(1);
    // 10005 bytes were sent of 1000: 9005 more than that must be given before anything moves.
    client.windowUpdate(id, 9005);
    await settle();
    expect(client.answer(id).messages.length).toBe(1);
    client.windowUpdate(id, 105);
    await client.until(() => client.answer(id).messages.length === 2);
  });
});

describe("memory", () => {
  it("unread responses use bounded memory, and further requests wait", async () => {
    const size = 1_000_000;
    await using server = await testTransport(make, { onEnded: ({ call }) => call.respond(grpcFrame(Buffer.alloc(size)), false) });
    await using client = new H2Client(server.port, { settings: [[4, 0]], autoWindow: false });
    const ids: number[] = [];
    for (let i = 0; i < 100; i++) ids.push(client.call("/a.B/C", Buffer.from("m")));
    await eventually(() => server.calls.length === 100);
    await settle();
    // All were opened, but only so many were handed over.
    expect(server.calls.filter(({ hasEnded }) => hasEnded).length).toBeLessThan(20);
    // When the client reads, all are served.
    client.windowUpdate(0, 1 << 30);
    for (const id of ids) {
      client.windowUpdate(id, size + 5);
      const answer = await client.finished(id);
      expect(answer.status).toBe("0");
      expect(answer.bytes.byteLength).toBe(size + 5);
    }
    expect(server.budget.used).toBe(0);
  });

  it("memory for requests that wait is bounded over all connections", async () => {
    await using server = await testTransport(make, { budgetBytes: 100_000, onOpen: ({ call }) => call.pause() });
    await using client = new H2Client(server.port);
    const ids = Array.from({ length: 4 }, () => client.open("/a.B/C"));
    for (const id of ids) client.data(id, Buffer.alloc(40_000));
    await client.until(() => ids.filter((id) => client.answer(id).resetCode === Code.CALM).length === 2);
    expect(server.budget.used).toBeLessThanOrEqual(100_000);
    for (const id of ids) client.reset(id);
    await eventually(() => server.budget.used === 0);
  });
});

describe("breaches of the protocol", () => {
  const cases: readonly (readonly [what: string, code: number, send: (client: H2Client) => void])[] = [
    ["DATA on stream 0", Code.PROTOCOL, (client) => client.frame(Frame.DATA, 0, 0, Buffer.from("x"))],
    ["DATA on a stream that was not opened", Code.PROTOCOL, (client) => client.frame(Frame.DATA, 0, 5, Buffer.from("x"))],
    ["HEADERS on an even stream", Code.PROTOCOL, (client) => client.headers(2, requestBlock("/a.B/C"))],
    ["HEADERS on stream 0", Code.PROTOCOL, (client) => client.headers(0, requestBlock("/a.B/C"))],
    ["CONTINUATION for nothing", Code.PROTOCOL, (client) => client.frame(Frame.CONTINUATION, 4, 1, Buffer.alloc(1))],
    [
      "a frame inside a header block",
      Code.PROTOCOL,
      (client) => {
        client.frame(Frame.HEADERS, 0, 1, requestBlock("/a.B/C"));
        client.ping();
      },
    ],
    ["PUSH_PROMISE", Code.PROTOCOL, (client) => client.frame(Frame.PUSH_PROMISE, 4, 1, Buffer.alloc(4))],
    ["SETTINGS on a stream", Code.PROTOCOL, (client) => client.frame(Frame.SETTINGS, 0, 1)],
    ["SETTINGS length must be a multiple of 6", Code.FRAME_SIZE, (client) => client.frame(Frame.SETTINGS, 0, 0, Buffer.alloc(5))],
    ["SETTINGS acknowledged with content", Code.FRAME_SIZE, (client) => client.frame(Frame.SETTINGS, 1, 0, Buffer.alloc(6))],
    ["a frame size out of range", Code.PROTOCOL, (client) => client.frame(Frame.SETTINGS, 0, 0, setting(5, 100))],
    ["a window out of range", Code.FLOW_CONTROL, (client) => client.frame(Frame.SETTINGS, 0, 0, setting(4, 0x80000000))],
    ["push that is neither on nor off", Code.PROTOCOL, (client) => client.frame(Frame.SETTINGS, 0, 0, setting(2, 2))],
    ["PING on a stream", Code.PROTOCOL, (client) => client.frame(Frame.PING, 0, 1, Buffer.alloc(8))],
    ["a short PING", Code.FRAME_SIZE, (client) => client.frame(Frame.PING, 0, 0, Buffer.alloc(7))],
    ["a short RST_STREAM", Code.FRAME_SIZE, (client) => client.frame(Frame.RST_STREAM, 0, 1, Buffer.alloc(3))],
    ["RST_STREAM on a stream that was not opened", Code.PROTOCOL, (client) => client.reset(7)],
    ["a short WINDOW_UPDATE", Code.FRAME_SIZE, (client) => client.frame(Frame.WINDOW_UPDATE, 0, 0, Buffer.alloc(3))],
    ["WINDOW_UPDATE on a stream that was not opened", Code.PROTOCOL, (client) => client.windowUpdate(9, 1)],
    ["GOAWAY on a stream", Code.PROTOCOL, (client) => client.frame(Frame.GOAWAY, 0, 1, Buffer.alloc(8))],
    ["a frame that is too large", Code.FRAME_SIZE, (client) => client.frame(Frame.DATA, 0, 1, Buffer.alloc(16_385))],
    ["padding is longer than the frame", Code.PROTOCOL, (client) => client.frame(Frame.HEADERS, 12, 1, Buffer.from([200, 0x83]))],
    ["an index beyond the table", Code.COMPRESSION, (client) => client.headers(1, Buffer.from([0xff, 0x10]))],
    ["a header block that is cut off", Code.COMPRESSION, (client) => client.headers(1, Buffer.from([0x00, 0x05, 0x61]))],
  ];
  for (const [what, code, send] of cases) {
    it(`${what} ends the connection`, async () => {
      await using server = await testTransport(make, ECHO);
      await using client = new H2Client(server.port);
      send(client);
      await client.until(() => client.goAway !== undefined);
      expect(client.goAway?.code).toBe(code);
      await client.untilClosed();
      expect(server.bugs).toEqual([]);
      await eventually(() => server.transport.connections === 0);
    });
  }

  it("anything but a preface ends the connection", async () => {
    await using server = await testTransport(make, ECHO);
    const { connect } = await import("node:net");
    for (const text of ["GET / HTTP/1.1\r\n\r\n", "PRI * HTTP/2.0\r\n\r\nSN\r\n\r\n", "\0\0\0\0"]) {
      const socket = connect(server.port, "127.0.0.1");
      socket.on("error", () => undefined);
      socket.resume();
      socket.write(text);
      await new Promise((resolve) => socket.once("close", resolve));
    }
    await using early = new H2Client(server.port);
    await othersAreServed(server.port);
    expect(early.goAway).toBeUndefined();
  });

  it("data or headers after END_STREAM end the stream", async () => {
    await using server = await testTransport(make);
    await using client = new H2Client(server.port);
    const one = client.open("/a.B/C", {}, { endStream: true });
    client.data(one, Buffer.from("more"));
    expect((await client.finished(one)).resetCode).toBe(Code.STREAM_CLOSED);
    const two = client.open("/a.B/C", {}, { endStream: true });
    client.headers(two, plainBlock([["x", "y"]]), { endStream: true });
    expect((await client.finished(two)).resetCode).toBe(Code.STREAM_CLOSED);
    const three = client.open("/a.B/C");
    client.headers(three, plainBlock([["x", "y"]]));
    expect((await client.finished(three)).resetCode).toBe(Code.PROTOCOL);
    await eventually(() => server.calls.every(({ isGone }) => isGone));
  });

  it("more calls than announced are rejected one by one", async () => {
    await using server = await testTransport(make, { limits: { maxConcurrentStreams: 3 } });
    await using client = new H2Client(server.port);
    const ids = Array.from({ length: 5 }, () => client.open("/a.B/C"));
    await client.until(() => client.answer(ids[4] as number).over);
    expect(ids.map((id) => client.answer(id).resetCode)).toEqual([undefined, undefined, undefined, Code.REFUSED, Code.REFUSED]);
    client.reset(ids[0] as number);
    const again = client.open("/a.B/C");
    await eventually(() => server.calls.length === 4);
    expect(client.answer(again).over).toBe(false);
  });
});
