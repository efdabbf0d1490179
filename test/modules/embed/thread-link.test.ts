/**
 * The way between a program and a member in another thread, with real threads that sleep, stand
 * still and are in a hurry.
 */
import { once } from "node:events";
import { Worker } from "node:worker_threads";
import { describe, expect, it } from "vitest";
import { RingReader, RingWriter, ringMemory } from "../../../src/base/bytes/byte-ring.ts";
import { seededRandom } from "../../../src/base/random.ts";
import { FrameQueue, FrameReader } from "../../../src/embed/link/frames.ts";
import { Link, linkMemory } from "../../../src/embed/link/link.ts";
import { amount } from "../../support/amounts.ts";
import { programOf } from "../../support/built.ts";

import { eventually, sleep } from "../../support/waiting.ts";

/** Most are small; a few do not fit into the memory between the threads. */
function length(random: { below(n: number): number }): number {
  const kind = random.below(200);
  return random.below(kind === 0 ? 700_000 : kind < 10 ? 20_000 : 400);
}

describe("a link between threads", () => {
  it("loses no frame and no wake-up, whatever the sizes and the pauses", async () => {
    const program = await programOf("test/modules/embed/echo-child.ts");
    const memory = linkMemory();
    const worker = new Worker(program.path, { workerData: memory });
    try {
      await once(worker, "online");
      let back = 0;
      const wrong: string[] = [];
      const sizes: number[] = [];
      const link = new Link(
        "caller",
        memory,
        () => worker.postMessage(0),
        (_, call, target, body, extra) => {
          const number = back;
          back += 1;
          const good =
            call === number && target === -number && body.length === sizes[number] && body.every((byte) => byte === (number & 0xff));
          if (!good || extra !== (number % 7 === 0 ? `ä${number}` : undefined))
            wrong.push(`frame ${number} came as ${call} with ${body.length} bytes`);
        },
      );
      worker.on("message", () => link.woken());
      const random = seededRandom(1);
      const all = amount(10_000);
      for (let sent = 0; sent < all;) {
        for (let burst = random.below(50); burst >= 0 && sent < all; burst -= 1) {
          const size = length(random);
          sizes.push(size);
          const extra = sent % 7 === 0 ? `ä${sent}` : undefined;
          link.send(random.below(100) === 0 ? 1 : 0, sent, -sent, new Uint8Array(size).fill(sent & 0xff), extra);
          sent += 1;
        }
        // One in flight, as many as there are, or a moment in which everybody falls asleep.
        const pause = random.below(10);
        if (pause < 3) await eventually("all are back", () => back === sent);
        else if (pause < 6) await sleep(random.below(4));
        else await new Promise((resolve) => setImmediate(resolve));
      }
      await eventually("all are back", () => back === all);
      expect(wrong).toEqual([]);
    } finally {
      await worker.terminate();
    }
  });

  it("puts frames together that were cut anywhere", () => {
    const got: unknown[] = [];
    const frames = new FrameReader((...frame) => void got.push([frame[0], frame[1], frame[2], [...frame[3]], frame[4]]));
    const queue = new FrameQueue();
    const nothing = (): void => undefined;
    const memory = ringMemory(8);
    const writer = new RingWriter(memory, nothing);
    const reader = new RingReader(memory, nothing);
    const sent = [
      [1, 2, 3, [], undefined],
      [9, 0x7fffffff, -1, [1, 2, 3, 4, 5], undefined],
      [4, 5, 6, [], "é"],
      [7, 8, 9, [1], "why"],
    ] as const;
    for (const [kind, call, target, body, extra] of sent) queue.add(kind, call, target, Uint8Array.from(body), extra);
    while (queue.length > 0) {
      queue.drain(writer);
      for (let bytes = reader.read(); bytes !== undefined; bytes = reader.read()) frames.read(bytes);
    }
    expect(got).toEqual(sent);
  });
});
