/** Calls over the socket of the console's page, with a service that does what the test says. */
import { once } from "node:events";
import { createServer } from "node:net";
import { describe, expect, test } from "vitest";
import { WebSocket } from "ws";
import { rpcError } from "../../../../src/api/index.ts";
import type { ConsoleContext, ConsoleService } from "../../../../src/console/server/console.contract.ts";
import { consolePlugin } from "../../../../src/console/server/index.ts";
import { LIVE_PATH, SOCKET_CALLS_MAX, type SocketResponse } from "../../../../src/console/ui/contract.ts";
import { listening } from "../../../support/free-ports.ts";
import { ask, eventually, ManualClock, type TestApp, type TestAppOptions, testApp } from "./support.ts";

const OURS = { "X-Holdfast-Console": "1", "Content-Type": "application/json" };
const LARGE = { text: "x".repeat(4 << 20) };

class Service implements ConsoleService {
  /** Of all calls, in their order. */
  readonly contexts: ConsoleContext[] = [];

  follow = (): Promise<never> => new Promise(() => undefined);

  async call(name: string, request: unknown, context: ConsoleContext): Promise<object> {
    const { token, seen, signal } = context;
    this.contexts.push(context);
    if (name === "refused") throw rpcError("permission-denied");
    if (name === "wait") await once(signal as AbortSignal, "abort").then(() => signal?.throwIfAborted());
    return name === "large" ? LARGE : { request, token, seen };
  }
}

async function served(options: TestAppOptions = {}, mode: "on" | "auto" = "on"): Promise<TestApp & { readonly service: Service }> {
  const service = new Service();
  return Object.assign(await testApp({ ...options, plugin: consolePlugin({ mode, service: async () => service }) }), { service });
}

async function ticket(port: number, headers = {}): Promise<string> {
  return JSON.parse((await ask(port, { path: "/console/api/ticket", headers: { ...OURS, ...headers }, body: "{}" })).text).ticket;
}

class Page {
  readonly socket: WebSocket;
  readonly #heard: SocketResponse[] = [];
  /** Resolves with the code. */
  readonly closed: Promise<number>;

  constructor(port: number, name: string) {
    this.socket = new WebSocket(`ws://127.0.0.1:${port}/console/${LIVE_PATH}?ticket=${name}`);
    this.socket.on("message", (data: Buffer) => this.#heard.push(JSON.parse(data.toString())));
    this.closed = new Promise((resolve) => this.socket.on("close", resolve));
  }

  static async open(port: number, headers = {}): Promise<Page> {
    const page = new Page(port, await ticket(port, headers));
    await once(page.socket, "open");
    return page;
  }

  say(message: object): void {
    this.socket.send(JSON.stringify(message));
  }

  call(id: number, name: string, more = {}): void {
    this.say({ type: "call", id, name, request: {}, ...more });
  }

  answerTo(id: number): Promise<SocketResponse> {
    return eventually(() => this.#heard.find((one) => one.id === id));
  }
}

describe.each([false, true])("a page's socket, through a thread: %s", (relayed) => {
  test("runs calls as the ticket's user, and responds to each when it completes", async () => {
    await using app = await served({ relayed });
    const page = await Page.open(app.port, { Authorization: "anna.1" });
    page.call(1, "wait");
    page.call(2, "echo", { request: { a: "é" }, seen: 7 });
    page.call(3, "refused");
    page.call(4, "ticket");
    expect(await page.answerTo(2)).toEqual({ type: "answer", id: 2, answer: { request: { a: "é" }, token: "anna.1", seen: 7 } });
    expect(await page.answerTo(3)).toEqual({
      type: "failure",
      id: 3,
      error: { code: 7, message: "etcdserver: permission denied", reason: "permission-denied" },
    });
    expect(await page.answerTo(4)).toMatchObject({ type: "failure", error: { reason: "console-unknown-call" } });
    page.say({ type: "cancel", id: 1 });
    expect(await page.answerTo(1)).toMatchObject({ type: "failure", error: { reason: "canceled" } });
  });

  test("is notified when the port closes, and does not delay the close", async () => {
    // No time passes: the port's patience never ends.
    await using app = await served({ relayed, clock: new ManualClock() });
    const page = await Page.open(app.port);
    await Promise.all([app.app, app.memberApp].map((one) => one.close({ graceMs: 60_000 })));
    expect(await page.closed).toBe(1001);
  });
});

test("a call ends with its socket, and when it takes too long", async () => {
  const clock = new ManualClock();
  await using app = await served({ clock });
  const { contexts } = app.service;
  const page = await Page.open(app.port);
  page.call(1, "wait");
  await eventually(() => contexts.length === 1);
  clock.advance(10_000);
  expect(await page.answerTo(1)).toMatchObject({ type: "failure", error: { reason: "timeout" } });
  page.call(2, "wait");
  await eventually(() => contexts.length === 2);
  page.socket.terminate();
  await eventually(() => contexts[1]?.signal?.aborted);
  expect(contexts[1]?.signal?.reason).toMatchObject({ reason: "canceled" });
});

test("any number of calls may follow each other, and only so many wait", async () => {
  await using app = await served();
  const page = await Page.open(app.port);
  for (let id = 0; id < 3 * SOCKET_CALLS_MAX; id += 1) {
    page.call(id, "echo");
    await page.answerTo(id);
  }
  for (let id = 0; id <= SOCKET_CALLS_MAX; id += 1) page.call(1000 + id, "wait");
  expect(await page.closed).toBe(1008);
});

test("stops producing responses for a client that does not read", async () => {
  await using app = await served();
  const { contexts } = app.service;
  const [page, other] = [await Page.open(app.port), await Page.open(app.port)];
  page.socket.pause();
  for (let id = 0; id < 2 * SOCKET_CALLS_MAX; id += 1) {
    page.call(id, "large");
    // Calls have their turns in order: one behind two others has been answered.
    for (const n of [0, 1]) {
      other.call(2 * id + n, "echo", { seen: 1 });
      await other.answerTo(2 * id + n);
    }
  }
  // The system's buffers take a few.
  expect(contexts.filter(({ seen }) => seen === undefined).length).toBeLessThan(SOCKET_CALLS_MAX + 8);
  page.socket.terminate();
});

test.each([
  { type: "call", id: 1, name: 5, request: {} },
  { type: "call", id: 1, name: "echo", request: {}, seen: "7" },
  { type: "call", id: 1, name: "echo", request: {}, seen: -1 },
  { type: "call", id: "1", name: "echo", request: {} },
  { type: "call", id: 9, name: "echo", request: {} },
  { type: "watch", id: 9, prefix: "" },
])("%j is no request while call 9 is under way", async (wrong) => {
  await using app = await served();
  const page = await Page.open(app.port);
  page.call(9, "wait");
  page.say(wrong);
  expect(await page.closed).toBe(1008);
});

test("disabling authentication invalidates sockets and tickets on a public address", async () => {
  let authEnabled = true;
  await using app = await served({ authEnabled: () => authEnabled }, "auto");
  // As if it listened on another address than this machine's own.
  const server = createServer({ pauseOnConnect: true }, (socket) =>
    app.app.handle(Object.defineProperty(socket, "localAddress", { value: "192.0.2.7" })),
  );
  const port = await listening(server);
  try {
    const page = await Page.open(port);
    const unused = await ticket(port);
    authEnabled = false;
    page.call(1, "echo");
    expect([await page.closed, app.service.contexts]).toEqual([1000, []]);
    const [error] = (await once(new Page(port, unused).socket, "error")) as [Error];
    expect(error.message).toContain("Unexpected server response");
  } finally {
    server.close();
  }
});
