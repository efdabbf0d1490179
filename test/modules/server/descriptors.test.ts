/**
 * A process may have only so many files and connections open. Clients must not take what log and
 * store need, and the program around a member may take everything.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { connect, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { describe, expect, it, onTestFinished } from "vitest";
import { KvService } from "../../../src/api/index.ts";
import { programOf } from "../../support/built.ts";
import { freePorts } from "../../support/free-ports.ts";
import { eventually } from "../../support/waiting.ts";
import { H2Client } from "../transports/grpc/h2-client.ts";

/**
 * A program with a member in it, which may have so many descriptors, and the first line that it
 * prints.
 */
async function start(descriptors: number, task: string): Promise<{ child: ChildProcess; line: string }> {
  const directory = mkdtempSync(join(tmpdir(), "holdfast-descriptors-"));
  const program = await programOf("test/modules/server/descriptors-child.ts");
  const limited = `ulimit -n ${descriptors}; exec "$0" "$@"`;
  const child = spawn("sh", ["-c", limited, process.execPath, program.path, directory, task], {
    stdio: ["ignore", "pipe", "inherit"],
  });
  const ended = once(child, "exit");
  onTestFinished(async () => {
    child.kill("SIGKILL");
    await ended;
    rmSync(directory, { recursive: true, force: true });
  });
  const line = await Promise.race([
    once(createInterface(child.stdout), "line"),
    ended.then(([code]) => Promise.reject(new Error(`the program ended with ${code}`))),
  ]);
  return { child, line: String(line[0]) };
}

class Visitor {
  readonly socket: Socket;
  connected = false;
  served = false;
  closed = false;

  constructor(port: number) {
    this.socket = connect(port, "127.0.0.1", () => {
      this.connected = true;
    });
    this.socket.once("data", () => {
      this.served = true;
    });
    this.socket.on("close", () => {
      this.closed = true;
    });
    this.socket.on("error", () => undefined);
    this.socket.write("GET /version HTTP/1.1\r\nHost: a\r\n\r\n");
  }
}

describe("a process without enough file descriptors", () => {
  it("serves as many clients as it can under writes, and lets the others wait until some have gone", async () => {
    const metrics = `http://127.0.0.1:${await freePorts(1)}`;
    const { child, line } = await start(300, metrics);
    const port = Number(line.split(":").at(-1));
    await using writer = new H2Client(port);
    writer.keepFrames = false;
    let written = 0;
    let writing = true;
    const writes = (async () => {
      while (writing && !writer.closed) {
        const request = KvService.put.request.create({ key: Buffer.from(`${written}`), value: Buffer.alloc(100_000) });
        const { status } = await writer.unary(KvService.put.path, KvService.put.request.encode(request));
        if (status === "0") written += 1;
      }
    })();

    const visitors = Array.from({ length: 400 }, () => new Visitor(port));
    onTestFinished(() => {
      for (const { socket } of visitors) socket.destroy();
    });
    const served = (): number => visitors.filter((visitor) => visitor.served).length;
    await eventually("all are connected", () => visitors.every(({ connected }) => connected));
    // As with etcd: 150 descriptors are for the member itself, and one connection is the writer's.
    await eventually("149 are served", () => served() === 149);
    // Store and log go on to new files: some megabytes for each.
    const before = written;
    await eventually("a hundred writes are done", () => written > before + 100);
    expect(served()).toBe(149);
    expect(await (await fetch(`${metrics}/health`)).json()).toEqual({ health: "true", reason: "" });
    if (process.platform === "linux") expect(readdirSync(`/proc/${child.pid}/fd`).length).toBeLessThan(250);

    for (const { socket } of visitors.filter((visitor) => visitor.served).slice(0, 100)) socket.destroy();
    await eventually("those who went have let others in", () => served() === 249);
    expect(visitors.filter(({ closed }) => closed).length).toBe(100);
    writing = false;
    await writes;
    expect(child.exitCode).toBeNull();
  });

  it("loses nothing while the embedding program holds them all, and recovers afterwards", async () => {
    const { line } = await start(200, "greedy");
    const told = JSON.parse(line) as { acknowledged: number; lost: string[]; refusals: string[]; begins: string[] };
    expect(told.lost).toEqual([]);
    expect(told.acknowledged).toBeGreaterThan(40);
    expect(told.refusals).toEqual(["out-of-descriptors"]);
    // Another life could not begin with the few that were left, and that was not taken for damage.
    expect(told.begins).toContain("EMFILE: too many open files, open '");
  }, 300_000);
});
