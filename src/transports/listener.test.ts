import { once } from "node:events";
import { linkSync, mkdtempSync, rmSync } from "node:fs";
import { connect, createServer, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, it, onTestFinished } from "vitest";
import { ConnectionLimit } from "./connection-limit.ts";
import { type ListenAddress, Listener } from "./listener.ts";

interface Served {
  readonly listener: Listener;
  readonly accepted: Socket[];
  /**
   * Connects; resolves when the system has taken the connection, which is before it is accepted.
   */
  knock(): Promise<Socket>;
}

async function serve(address: ListenAddress, onAccepted: (socket: Socket) => void = () => undefined): Promise<Served> {
  const accepted: Socket[] = [];
  const listener = new Listener((socket) => {
    accepted.push(socket);
    // Some clients are gone when they are let in.
    socket.on("error", () => undefined);
    socket.resume();
    socket.write("hello");
    onAccepted(socket);
  });
  await listener.listen(address, (error) => {
    throw error;
  });
  const knock = async (): Promise<Socket> => {
    const socket = address.kind === "unix" ? connect(address.path) : connect(listener.port, "127.0.0.1");
    onTestFinished(() => void socket.destroy());
    await once(socket, "connect");
    return socket;
  };
  return { listener, accepted, knock };
}

const ANY_PORT: ListenAddress = { kind: "tcp", host: "127.0.0.1", port: 0 };

describe("a listener", () => {
  it("reuses the socket file of a killed process, but not one that is in use", async () => {
    const directory = mkdtempSync(join(tmpdir(), "holdfast-listener-"));
    onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
    const left = join(directory, "left.sock");
    const before = await serve({ kind: "unix", path: join(directory, "a.sock") });
    // Removed at an orderly end is only the name that was listened at.
    linkSync(join(directory, "a.sock"), left);
    await expect(serve({ kind: "unix", path: left })).rejects.toMatchObject({ code: "EADDRINUSE" });
    await before.listener.close();
    const after = await serve({ kind: "unix", path: left });
    const client = await after.knock();
    await once(client, "data");
    client.destroy();
    await after.listener.close();
  });

  it("accepts no more connections once it pauses during a burst, and the rest wait", async () => {
    const directory = mkdtempSync(join(tmpdir(), "holdfast-listener-"));
    onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
    for (const address of [ANY_PORT, { kind: "unix", path: join(directory, "a.sock") }] as const) {
      const { listener, accepted, knock } = await serve(address, () => {
        if (accepted.length === 3) listener.pause();
      });
      expect(listener.pausable).toBe(true);
      const clients = await Promise.all(Array.from({ length: 10 }, knock));
      const greetings = clients.map((client) => once(client, "data"));
      await Promise.any(greetings);
      // Another server is reached by way of the same event loop: whoever could have been accepted
      // has been.
      const other = await serve(ANY_PORT);
      await once(await other.knock(), "data");
      expect(accepted.length).toBe(3);
      listener.resume();
      await Promise.all(greetings);
      expect(accepted.length).toBe(10);
      // It can be closed while it pauses, with somebody waiting.
      listener.pause();
      const late = await knock();
      const refused = new Promise((resolve) => late.once("close", resolve));
      late.on("error", () => undefined);
      late.resume();
      for (const socket of [...accepted, ...other.accepted]) socket.destroy();
      await Promise.all([listener.close(), other.listener.close()]);
      await refused;
    }
  });

  it("reports a bind failure with Node's error", async () => {
    const first = createServer();
    await new Promise<void>((resolve) => void first.listen(0, "127.0.0.1", resolve));
    onTestFinished(() => void first.close());
    const { port } = first.address() as { port: number };
    const failure = serve({ kind: "tcp", host: "127.0.0.1", port });
    await expect(failure).rejects.toMatchObject({
      code: "EADDRINUSE",
      message: `listen EADDRINUSE: address already in use 127.0.0.1:${port}`,
    });
    await expect(serve({ kind: "unix", path: "/nowhere/at/all.sock" })).rejects.toMatchObject({ code: "EACCES" });
  });
});

describe("a limit of connections", () => {
  it("applies across all listeners, and a closed connection admits a waiting one", async () => {
    const limit = new ConnectionLimit(4);
    const doors = await Promise.all([serve(ANY_PORT, (socket) => limit.enter(socket)), serve(ANY_PORT, (socket) => limit.enter(socket))]);
    for (const { listener } of doors) limit.add(listener);
    const clients = await Promise.all(Array.from({ length: 10 }, (_, i) => (doors[i % 2] as Served).knock()));
    const greeted = new Map(clients.map((client) => [client, once(client, "data").then(() => client)]));
    const accepted = (): number => doors.reduce((sum, door) => sum + door.accepted.length, 0);
    while (greeted.size > 0) {
      const client = await Promise.any(greeted.values());
      expect(limit.open).toBeLessThanOrEqual(4);
      greeted.delete(client);
      const left = once(client, "close");
      client.destroy();
      await left;
    }
    expect(accepted()).toBe(10);
    await Promise.all(doors.map(({ listener }) => listener.close()));
  });
});
