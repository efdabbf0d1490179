import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { expect, onTestFinished, test } from "vitest";
import { importFaulty } from "../../test/support/faulty-code.ts";
import { ManualLoop } from "../../test/support/manual-loop.ts";
import { eventually } from "../../test/support/waiting.ts";
import { CONCURRENT_HANDSHAKES, HandshakeQueue, PLACE_MS } from "./handshake-queue.ts";

async function stage(Queue = HandshakeQueue) {
  const loop = new ManualLoop();
  const started: { hello: string; onOver: () => void }[] = [];
  const queue = new Queue({
    clock: loop.clock,
    scheduler: loop.scheduler,
    handshake: (socket, onOver) => started.push({ hello: String(socket.read()), onOver }),
    onSilent: (socket) => socket.destroy(),
  });
  const server = createServer({ pauseOnConnect: true }, (socket) => queue.add(socket)).listen(0, "127.0.0.1");
  await once(server, "listening");
  onTestFinished(() => void server.close());
  const visit = async (hello: string): Promise<{ client: Socket; accepted: Socket }> => {
    const client = connect((server.address() as AddressInfo).port, "127.0.0.1");
    client.write(hello);
    const [accepted] = (await once(server, "connection")) as [Socket];
    onTestFinished(() => void [client.destroy(), accepted.destroy()]);
    await eventually("the hello has arrived", () => accepted.bytesRead === hello.length);
    await loop.iterate();
    return { client, accepted };
  };
  return { loop, started, visit };
}

test("a handshake waits for one that ends or is slow, and is skipped if its client has left", async () => {
  const { loop, started, visit } = await stage();
  for (let n = 0; n < CONCURRENT_HANDSHAKES; n++) await visit("early");
  await visit("second");
  const gone = await visit("gone");
  await visit("third");
  const later = (): string[] => started.slice(CONCURRENT_HANDSHAKES).map(({ hello }) => hello);
  expect(later()).toEqual([]);
  started[0]?.onOver();
  await loop.iterate();
  expect(later()).toEqual(["second"]);
  gone.client.destroy();
  await once(gone.accepted, "close");
  await loop.run(PLACE_MS);
  expect(later()).toEqual(["second", "third"]);
});

test("a handshake whose client leaves just before its start frees its place", async () => {
  const startsAfterAbandoned = async (Queue: typeof HandshakeQueue): Promise<boolean> => {
    const { loop, started, visit } = await stage(Queue);
    for (let n = 0; n < CONCURRENT_HANDSHAKES; n++) await visit("early");
    const gone = await visit("gone");
    await visit("next");
    // The socket emits "close" only later, so the queue still gives it the free place.
    gone.accepted.destroy();
    started[0]?.onOver();
    for (let n = 0; n < 4; n++) await loop.iterate();
    return started.at(-1)?.hello === "next";
  };
  const faulty = await importFaulty<{ HandshakeQueue: typeof HandshakeQueue }>(
    ["handshake-keeps-place"],
    "src/transports/handshake-queue.ts",
  );
  expect([await startsAfterAbandoned(HandshakeQueue), await startsAfterAbandoned(faulty.HandshakeQueue)]).toEqual([true, false]);
});

test("a silent connection starts no handshake, and has a deadline", async () => {
  const { loop, started, visit } = await stage();
  const { accepted } = await visit("");
  await loop.clock.fire();
  expect([started, accepted.destroyed]).toEqual([[], true]);
});
