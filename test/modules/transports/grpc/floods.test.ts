/**
 * Much of what costs a server something and helps nobody is also what honest programs send: calls that are given up when their time is over, a window for every byte,
 * pings. Whoever sends more of it than can be good is read more slowly. Its calls live on, and others notice nothing.
 */
import { describe, expect, it } from "vitest";
import { createHttp2Transport } from "../../../../src/transports/grpc/http2/http2-transport.ts";
import { BusyClock, ManualClock } from "../http/support.ts";
import { Flag, Frame, frameBytes, grpcFrame, H2Client, requestBlock } from "./h2-client.ts";
import { eventually, type RawCall, settle, type TestTransport, testTransport } from "./support.ts";

const make = createHttp2Transport;
/** What is called `/watch` stays; the rest is answered. */
const ANSWERING = {
  onEnded: (call: RawCall): void => call.call.respond(call.bytes, false),
};

function uint32(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32BE(value);
  return bytes;
}

function many(count: number, each: (i: number) => Buffer): Buffer {
  return Buffer.concat(Array.from({ length: count }, (_, i) => each(i)));
}

async function served(port: number): Promise<void> {
  await using other = new H2Client(port);
  expect((await other.unary("/a.B/C", Buffer.from("m"))).status).toBe("0");
}

type Flood = readonly [what: string, frames: (client: H2Client) => Buffer, options?: { readonly pingsFreely: boolean }];

const FLOODS: readonly Flood[] = [
  [
    "calls that are taken back at once (CVE-2023-44487)",
    (client) =>
      many(4000, () => {
        const id = client.nextId();
        return Buffer.concat([
          frameBytes(Frame.HEADERS, Flag.END_HEADERS, id, requestBlock("/a.B/C")),
          frameBytes(Frame.RST_STREAM, 0, id, uint32(8)),
        ]);
      }),
  ],
  [
    "calls that the server has to reset (CVE-2025-8671)",
    (client) =>
      many(4000, () => {
        const id = client.nextId();
        return Buffer.concat([
          frameBytes(Frame.HEADERS, Flag.END_HEADERS, id, requestBlock("/a.B/C")),
          frameBytes(Frame.WINDOW_UPDATE, 0, id, uint32(0)),
        ]);
      }),
  ],
  ["SETTINGS", () => many(4000, (i) => frameBytes(Frame.SETTINGS, 0, 0, Buffer.concat([Buffer.from([0, 4]), uint32(65_535 + (i % 2))])))],
  ["PING, where they are free", () => many(40_000, () => frameBytes(Frame.PING, 0, 0, Buffer.alloc(8))), { pingsFreely: true }],
  ["acknowledged PING", () => many(40_000, () => frameBytes(Frame.PING, Flag.ACK, 0, Buffer.alloc(8)))],
  ["acknowledged SETTINGS", () => many(60_000, () => frameBytes(Frame.SETTINGS, Flag.ACK, 0))],
  ["PRIORITY", () => many(60_000, () => frameBytes(Frame.PRIORITY, 0, 3, Buffer.from([0, 0, 0, 0, 1])))],
  ["WINDOW_UPDATE", () => many(60_000, () => frameBytes(Frame.WINDOW_UPDATE, 0, 0, uint32(1)))],
  ["GOAWAY", () => many(60_000, () => frameBytes(Frame.GOAWAY, 0, 0, Buffer.alloc(8)))],
  ["unknown frames", () => many(60_000, () => frameBytes(77, 0, 0))],
  ["empty DATA (CVE-2019-9518)", (client) => dataFlood(client, Buffer.alloc(0))],
  ["DATA with a byte each", (client) => dataFlood(client, Buffer.from([0]))],
  [
    "empty CONTINUATION",
    (client) => {
      const id = client.nextId();
      return Buffer.concat([
        frameBytes(Frame.HEADERS, 0, id, requestBlock("/a.B/C")),
        many(60_000, () => frameBytes(Frame.CONTINUATION, 0, id)),
        frameBytes(Frame.CONTINUATION, Flag.END_HEADERS, id),
      ]);
    },
  ],
];

function dataFlood(client: H2Client, bytes: Buffer): Buffer {
  const id = client.open("/a.B/C");
  return many(60_000, () => frameBytes(Frame.DATA, 0, id, bytes));
}

describe("a flood", () => {
  for (const [what, frames, peer] of FLOODS) {
    it(`a flood of ${what} is read slowly, and the calls of its connection live on`, async () => {
      const clock = new ManualClock();
      await using server = await testTransport(make, { ...ANSWERING, clock, ...(peer === undefined ? {} : { peer }) });
      await using client = new H2Client(server.port);
      client.keepFrames = false;
      const watch = client.open("/watch");
      await eventually(() => server.calls.length === 1);
      client.socket.write(frames(client));
      const behind = client.call("/a.B/C", Buffer.from("behind"));
      await settle();
      await served(server.port);
      // Its time stands still: no credit comes back.
      expect(client.answer(behind).over).toBe(false);
      while (!client.answer(behind).over) {
        clock.advance(10);
        await new Promise((resolve) => setImmediate(resolve));
      }
      expect(client.answer(behind).status).toBe("0");
      server.calls[0]?.call.send(grpcFrame(Buffer.from("event")), false);
      await client.until(() => client.answer(watch).messages.length === 1);
      expect(client.goAway).toBeUndefined();
      expect(server.bugs).toEqual([]);
    });
  }

  it("cancellations are not throttled if they come late or among completed calls", async () => {
    await using server = await testTransport(make, { ...ANSWERING, clock: new ManualClock() });
    await using client = new H2Client(server.port);
    client.keepFrames = false;
    // A program whose 1000 calls meet their deadline during an election, twice.
    for (let round = 0; round < 2; round++) {
      const calls = Array.from({ length: 1000 }, () => client.open("/waits"));
      await eventually(() => server.calls.filter(({ head, isGone }) => head.path === "/waits" && !isGone).length === 1000);
      for (const id of calls) client.reset(id);
      expect((await client.unary("/a.B/C", Buffer.alloc(0))).status).toBe("0");
    }
  });
});

describe("a connection that sends many requests", () => {
  it("does not keep the others waiting", async () => {
    await using server = await testTransport(make, { ...ANSWERING, clock: new BusyClock() });
    await using greedy = new H2Client(server.port);
    await using modest = new H2Client(server.port);
    await greedy.unary("/a.B/C", Buffer.alloc(0));
    await modest.unary("/a.B/C", Buffer.alloc(0));
    greedy.keepFrames = false;
    const ids = Array.from({ length: 3000 }, () => greedy.nextId());
    const message = grpcFrame(Buffer.from("m"));
    greedy.socket.write(
      many(ids.length, (i) => {
        const id = ids[i] as number;
        return Buffer.concat([
          frameBytes(Frame.HEADERS, Flag.END_HEADERS, id, requestBlock("/greedy")),
          frameBytes(Frame.DATA, Flag.END_STREAM, id, message),
        ]);
      }),
    );
    await eventually(() => greediness(server) > 0);
    await modest.unary("/a.B/C", Buffer.alloc(0));
    expect(greediness(server)).toBeLessThan(ids.length);
    await eventually(() => greediness(server) === ids.length);
  });

  function greediness(server: TestTransport): number {
    return server.calls.filter(({ head }) => head.path === "/greedy").length;
  }

  it("is not read while it does not read its responses", async () => {
    const reason = "x".repeat(10_000);
    await using server = await testTransport(make, { onOpen: ({ call }) => call.finish(5, reason) });
    await using client = new H2Client(server.port);
    await client.until(() => client.frames.length > 0);
    client.keepFrames = false;
    client.socket.pause();
    // Of refusals there is no end: they do not wait for a window.
    const ids = Array.from({ length: 1500 }, () => client.open("/a.B/C", {}, { endStream: true }));
    await eventually(() => (server.sockets[0]?.writableLength ?? 0) > 500_000);
    await settle();
    expect(server.sockets[0]?.writableLength).toBeLessThan(3_000_000);
    expect(server.calls.length).toBeLessThan(ids.length);
    client.socket.resume();
    await client.finished(ids.at(-1) as number);
    expect(client.answer(ids[0] as number).message).toBe(reason);
    expect(client.answer(ids.at(-1) as number).message).toBe(reason);
  });
});

describe("requests that were held back", () => {
  const size = 1_000_000;

  it("are begun a few at a time when the client reads on", async () => {
    const atWork: RawCall[] = [];
    let working = false;
    await using server = await testTransport(make, {
      // The limit also rises with time, so a slow machine would begin more.
      clock: new ManualClock(),
      onEnded: (call) => {
        if (working) atWork.push(call);
        else call.call.respond(grpcFrame(Buffer.alloc(size)), true);
      },
    });
    await using client = new H2Client(server.port, { settings: [[4, 0x7fffffff]], autoWindow: false });
    client.keepFrames = false;
    const ids: number[] = [];
    for (let i = 0; i < 200; i++) ids.push(client.call("/a.B/C", Buffer.from("m")));
    await eventually(() => server.calls.length === 200);
    await settle();
    const begun = server.calls.filter(({ hasEnded }) => hasEnded).length;
    expect(begun).toBeLessThan(20);
    working = true;
    client.windowUpdate(0, 0x7fffffff - 65_535);
    await eventually(() => atWork.length > 0);
    await settle();
    // Each response starts one call, or two if the client has read the earlier ones by then.
    for (let answered = 0; answered < 200 - begun; answered++) {
      await eventually(() => atWork.length > 0);
      expect(atWork.length).toBeLessThanOrEqual(4 + answered);
      (atWork.shift() as RawCall).call.respond(grpcFrame(Buffer.alloc(size)), true);
    }
    for (const id of ids) expect((await client.finished(id)).status).toBe("0");
    expect(server.budget.used).toBe(0);
  });

  it("run at most four at a time while a large response is unsent", async () => {
    const atWork: RawCall[] = [];
    let working = false;
    await using server = await testTransport(make, {
      clock: new ManualClock(),
      onEnded: (call) => {
        if (working) atWork.push(call);
        else call.call.respond(grpcFrame(Buffer.alloc(size)), true);
      },
    });
    // A response of `size` fits into a stream's window, and a larger one stays unsent.
    await using client = new H2Client(server.port, { settings: [[4, size + 100]], autoWindow: false });
    client.keepFrames = false;
    for (let i = 0; i < 60; i++) client.call("/a.B/C", Buffer.from("m"));
    await eventually(() => server.calls.length === 60);
    await settle();
    working = true;
    client.windowUpdate(0, 0x7fffffff - 65_535);
    await eventually(() => atWork.length === 4);
    (atWork.shift() as RawCall).call.respond(grpcFrame(Buffer.alloc(2.5 * size)), true);
    for (let answered = 0; answered < 20; answered++) {
      (atWork.shift() as RawCall).call.respond(grpcFrame(Buffer.from("r")), true);
      await eventually(() => atWork.length >= 3);
      expect(atWork.length).toBe(3);
    }
  });

  it("do not wait for each other when they wait for something else", async () => {
    const clock = new ManualClock();
    const waiting: RawCall[] = [];
    await using server = await testTransport(make, {
      clock,
      onEnded: (call) => {
        if (call.head.path === "/large") call.call.respond(grpcFrame(Buffer.alloc(20 * size)), true);
        else if (call.head.path === "/waits") waiting.push(call);
        else for (const other of waiting) other.call.respond(grpcFrame(Buffer.alloc(0)), true);
      },
    });
    await using client = new H2Client(server.port, { settings: [[4, 0x7fffffff]], autoWindow: false });
    client.call("/large", Buffer.alloc(0));
    await eventually(() => server.calls[0]?.hasEnded === true);
    const ids = Array.from({ length: 50 }, () => client.call("/waits", Buffer.alloc(0)));
    client.call("/wakes", Buffer.alloc(0));
    await eventually(() => server.calls.length === 52);
    expect(waiting.length).toBe(0);
    client.windowUpdate(0, 0x7fffffff - 65_535);
    await eventually(() => waiting.length > 0);
    while (!client.answer(ids[0] as number).over) {
      clock.advance(100);
      await settle();
    }
    for (const id of ids) expect((await client.finished(id)).status).toBe("0");
  });
});
