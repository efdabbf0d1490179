import { Duplex } from "node:stream";
import { expect, test } from "vitest";
import { systemClock } from "../../../base/system/clock.ts";
import { nextTurn } from "../../../base/system/next-turn.ts";
import { FRAME_BYTES_MAX } from "./frame.ts";
import { Sender } from "./sender.ts";
import type { Stream } from "./stream.ts";

test("a client that reads instantly does not get a large response within one event-loop iteration", async () => {
  const socket = new Duplex({ read: () => undefined, writev: (_chunks, done) => done() });
  const sender = new Sender(socket, systemClock(), { relieved: () => undefined });
  let frames = 0;
  const stream = {
    get sendable() {
      return frames < 500;
    },
    sendSome() {
      frames += 1;
      sender.data(1, new Uint8Array(FRAME_BYTES_MAX));
    },
  };
  sender.enqueue(stream as Stream);
  await nextTurn();
  expect(frames).toBeLessThan(50);
  await expect.poll(() => frames, { timeout: 20_000 }).toBe(500);
});
