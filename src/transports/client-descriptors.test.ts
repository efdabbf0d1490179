import { EventEmitter } from "node:events";
import type { Socket } from "node:net";
import { describe, expect, it } from "vitest";
import { ManualClock } from "../../test/support/manual-clock.ts";
import type { Logger } from "../base/logger.ts";
import { ClientDescriptors } from "./client-descriptors.ts";

/** A process with `others` files open beside the connections of clients. */
function processWith(limit: number, others: number) {
  const warnings: string[] = [];
  const ignore = (): void => undefined;
  const logger: Logger = {
    debug: ignore,
    info: ignore,
    error: ignore,
    warn: (_, message) => void warnings.push(message),
    child: () => logger,
  };
  const clock = new ManualClock();
  const system = { others, none: false };
  const descriptors: ClientDescriptors = new ClientDescriptors({
    ...{ clock, logger, limit },
    countOpen: () => (system.none ? Promise.reject(new Error("EMFILE")) : Promise.resolve(system.others + descriptors.connections.open)),
  });
  const sockets: EventEmitter[] = [];
  return {
    system,
    warnings,
    connections: descriptors.connections,
    /** Accepts clients until they have to wait, and gives how many there are then. */
    async fill(): Promise<number> {
      while (!descriptors.connections.full) {
        // The system's clock goes on, a little.
        clock.nowMs += 0.01;
        const socket = new EventEmitter();
        sockets.push(socket);
        descriptors.connections.enter(socket as Socket);
        await Promise.resolve();
        await Promise.resolve();
        await Promise.resolve();
      }
      return descriptors.connections.open;
    },
    leave(count: number): void {
      for (const socket of sockets.splice(0, count)) socket.emit("close");
    },
    async later(): Promise<void> {
      clock.stall(60_000);
      for (let i = 0; i < 5; i++) await Promise.resolve();
    },
  };
}

describe("file descriptors", () => {
  it("are reserved for the member: 150, as in etcd", async () => {
    expect(await processWith(300, 45).fill()).toBe(150);
    expect(await processWith(1024, 45).fill()).toBe(874);
  });

  it("are still given to clients under a very low limit, with a warning", async () => {
    const small = processWith(100, 45);
    expect(await small.fill()).toBe(25);
    expect(small.warnings[0]).toBe("file descriptor limit of etcd process is too low; please set higher");
    expect(await processWith(40, 39).fill()).toBe(1);
  });

  it("descriptors that the embedding program holds are unavailable until it closes them", async () => {
    const busy = processWith(1024, 700);
    expect(await busy.fill()).toBe(1024 - 700 - 64);
    busy.system.others = 45;
    await busy.later();
    expect(await busy.fill()).toBe(874);
    busy.leave(500);
    busy.system.others = 600;
    await busy.later();
    const open = await busy.fill();
    // It is counted again before what is free is used up.
    expect(open).toBeLessThanOrEqual(1024 - 600 - 64 + 20);
  });

  it("descriptor exhaustion blocks new clients, with one warning per minute", async () => {
    const out = processWith(1024, 45);
    out.system.none = true;
    expect(await out.fill()).toBe(1);
    out.system.none = false;
    await out.later();
    expect(await out.fill()).toBe(874);
    out.leave(1);
    await out.fill();
    expect(out.warnings.length).toBe(2);
  });
});
