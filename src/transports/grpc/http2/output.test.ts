import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { connect, createServer, type Server, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Duplex } from "node:stream";
import { expect, it, onTestFinished } from "vitest";
import { type Random, seededRandom } from "../../../base/random.ts";
import { FRAME_BYTES_MAX, FRAME_HEADER_BYTES, FrameType } from "./frame.ts";
import { Output } from "./output.ts";

const TURNS = 100;

/**
 * Sends frames of all sizes in many turns, as a connection does: as long as there is room. Returns
 * what they were.
 */
async function send(output: Output, random: Random): Promise<Buffer> {
  const sent: Buffer[] = [];
  for (let turn = 0; turn < TURNS; turn += 1) {
    for (let frames = random.below(40); frames > 0 && output.freeBytes > 0; frames -= 1) {
      const length = random.below(3) > 0 ? FRAME_BYTES_MAX : random.below(300);
      const at = output.header(length, FrameType.DATA, 0, turn);
      output.slab.fill(random.below(256), at, at + length);
      sent.push(Buffer.from(output.slab.subarray(at - FRAME_HEADER_BYTES, at + length)));
    }
    await new Promise((resolve) => setImmediate(resolve));
  }
  return Buffer.concat(sent);
}

/**
 * Both ends of a new connection, by a socket file: the system holds less of what is on its way
 * there.
 */
async function connected(server: Server, path: string): Promise<[near: Socket, far: Socket]> {
  const far = connect(path);
  const [near] = (await once(server, "connection")) as [Socket];
  for (const socket of [near, far]) socket.on("error", () => undefined);
  return [near, far];
}

it("connections that share output buffers send intact data, even if some disconnect", async () => {
  const directory = mkdtempSync(join(tmpdir(), "holdfast-output-"));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  const path = join(directory, "socket");
  const server = createServer().listen(path);
  await once(server, "listening");
  let waited = 0;
  const run = async ([near, far]: [Socket, Socket], n: number): Promise<void> => {
    const received: Buffer[] = [];
    far.on("data", (chunk: Buffer) => {
      received.push(chunk);
      if (n % 3 === 2 && received.length === 20) far.destroy();
      // Reads slowly, so that much waits for it.
      far.pause();
      setImmediate(() => far.resume());
    });
    const output = new Output(near, () => {
      if (near.writableLength > 0) waited += 1;
    });
    const sent = await send(output, seededRandom(n));
    near.end();
    if (n % 3 === 2) return;
    await once(far, "end");
    expect(Buffer.concat(received).equals(sent)).toBe(true);
  };
  const connections: [Socket, Socket][] = [];
  for (let n = 0; n < 6; n += 1) connections.push(await connected(server, path));
  await Promise.all(connections.map(run));
  expect(waited).toBeGreaterThan(0);
  server.close();
});

it("a stream that is no socket may keep what it is given", async () => {
  const kept: Buffer[] = [];
  const stream = new Duplex({
    read: () => undefined,
    write: (chunk: Buffer, _encoding, done) => {
      kept.push(chunk);
      done();
    },
  });
  const sent = await send(new Output(stream, () => undefined), seededRandom(1));
  expect(Buffer.concat(kept).equals(sent)).toBe(true);
});

it("a response produced in a microtask shares one write with the frames of its event-loop iteration", async () => {
  const writes: number[] = [];
  const socket = new Duplex({
    write: (chunk: Buffer, _encoding, done) => {
      writes.push(chunk.length);
      done();
    },
  });
  const output = new Output(socket, () => undefined);
  // As when a socket is read: not from within a promise.
  setImmediate(() => {
    output.frame(FrameType.WINDOW_UPDATE, 0, 0, new Uint8Array(4));
    void Promise.resolve().then(() => output.frame(FrameType.DATA, 0, 1, new Uint8Array(20)));
  });
  await new Promise((resolve) => setImmediate(resolve));
  expect(writes).toEqual([2 * FRAME_HEADER_BYTES + 24]);
});
