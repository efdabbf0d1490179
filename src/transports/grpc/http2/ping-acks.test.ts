import { PassThrough } from "node:stream";
import { expect, test } from "vitest";
import { ManualClock } from "../../../../test/support/manual-clock.ts";
import { Output } from "./output.ts";
import { PingAcks } from "./ping-acks.ts";

const PROBE = "02041010090e0707";
const OTHER = "0000000000000001";
const ACK = "000008060100000000";

function connection() {
  const socket = new PassThrough({ encoding: "hex" });
  const clock = new ManualClock();
  const output = new Output(socket, () => undefined);
  const pings = new PingAcks(output, clock);
  const ping = (payload: string): void => pings.ack(Buffer.from(payload, "hex"));
  /** What goes along with the next write. */
  const sent = (): string => {
    output.flush();
    return socket.read() ?? "";
  };
  return { clock, pings, ping, sent };
}

test("the ack of Go's bandwidth probe is delayed while little data is sent", async () => {
  const { clock, pings, ping, sent } = connection();
  ping(PROBE);
  for (let answers = 0; answers < 100; answers += 1) pings.beforeData(300);
  expect(sent()).toBe("");
  expect(await clock.fire()).toBe(100);
  expect(sent()).toBe(ACK + PROBE);
});

test("the probe is acked before the smallest window fills, so that the client can widen it", () => {
  const { pings, ping, sent } = connection();
  const large = (): void => {
    for (let frames = 0; frames < 3; frames += 1) pings.beforeData(16_384);
  };
  ping(PROBE);
  large();
  expect(sent()).toBe(ACK + PROBE);
  large();
  ping(PROBE);
  expect(sent()).toBe(ACK + PROBE);
});

test("other pings are not held, and all are acknowledged in order", () => {
  const { clock, pings, ping, sent } = connection();
  for (const payload of [OTHER, PROBE, OTHER, PROBE, PROBE]) ping(payload);
  expect(sent()).toBe(["", OTHER, PROBE, OTHER, PROBE, PROBE].join(ACK));
  ping(PROBE);
  pings.close();
  expect(clock.pending).toBe(0);
});
