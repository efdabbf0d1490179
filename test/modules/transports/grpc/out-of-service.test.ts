/** The transport's part of an outage, step by step. test/modules/embed has whole members. */
import { expect, it } from "vitest";
import { FrameType } from "../../../../src/transports/grpc/http2/frame.ts";
import { ManualClock } from "../../../support/manual-clock.ts";
import { eventually } from "../../../support/waiting.ts";
import { H2Client } from "./h2-client.ts";
import { testGrpc } from "./support.ts";

const PUT = "/etcdserverpb.KV/Put";
const EMPTY = Buffer.alloc(0);

it("leaves a call that arrives after the change unprocessed, and ends watches", async () => {
  let isOut = false;
  await using server = await testGrpc({ clock: new ManualClock(), isOutOfService: () => isOut });
  await using client = new H2Client(server.port);
  const watch = client.open("/etcdserverpb.Watch/Watch");
  await eventually(() => server.watches.length === 1);
  isOut = true;
  client.call(PUT, EMPTY);
  expect((await client.finished(watch)).status).toBe("14");
  expect(client.goAway?.lastStreamId).toBe(watch);
});

it("serves a held connection when the outage ends, and closes one with the server", async () => {
  let isOut = true;
  const clock = new ManualClock();
  await using server = await testGrpc({ clock, isOutOfService: () => isOut });
  await using client = new H2Client(server.port);
  await eventually(() => (server.sockets[0]?.bytesRead ?? 0) > 0);
  expect(server.sockets[0]?.bytesWritten).toBe(0);
  isOut = false;
  clock.advance(100);
  await client.until(() => client.count(FrameType.SETTINGS) > 0);

  isOut = true;
  await using held = new H2Client(server.port);
  await eventually(() => server.sockets.length === 2);
  await client.untilClosed();
  await server.grpc.close({ graceMs: 0 });
  await held.untilClosed();
});

it("closes a held connection that sends too much", async () => {
  await using server = await testGrpc({ clock: new ManualClock(), isOutOfService: () => true });
  await using client = new H2Client(server.port);
  for (let i = 0; i < 1000; i++) client.ping();
  await client.untilClosed();
  expect(client.frames).toEqual([]);
});
