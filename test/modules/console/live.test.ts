/** The console's live view, over its socket, from a member that listens. */
import { once } from "node:events";
import { afterAll, beforeAll, expect, test } from "vitest";
import { WebSocket } from "ws";
import type { LiveRequest, LiveResponse, TicketResponse } from "../../../src/console/ui/contract.ts";
import { op } from "../../../src/index.ts";
import { startTestEtcd, type TestEtcd } from "../../../src/testing/index.ts";
import { eventually } from "../../support/waiting.ts";
import { b64, text } from "./support.ts";

let etcd: TestEtcd;
let url: string;

beforeAll(async () => {
  etcd = await startTestEtcd({ listen: true, config: { console: "auto" } });
  url = `${etcd.endpoints[0]}/console/api/`;
});

afterAll(() => etcd.close());

async function ticket(): Promise<string> {
  const headers = { "Content-Type": "application/json", "X-Holdfast-Console": "1" };
  const response = await fetch(`${url}ticket`, { method: "POST", headers, body: "{}" });
  return ((await response.json()) as TicketResponse).ticket as string;
}

class Live {
  readonly socket: WebSocket;
  readonly heard: LiveResponse[] = [];

  constructor(name: string) {
    this.socket = new WebSocket(`${url.replace("http", "ws")}live?ticket=${name}`);
    this.socket.on("message", (data: Buffer) => this.heard.push(JSON.parse(data.toString()) as LiveResponse));
  }

  static async open(): Promise<Live> {
    const live = new Live(await ticket());
    await once(live.socket, "open");
    return live;
  }

  send(request: LiveRequest): void {
    this.socket.send(JSON.stringify(request));
  }

  of<Type extends LiveResponse["type"]>(type: Type, id: number): Extract<LiveResponse, { type: Type }>[] {
    return this.heard.filter((one) => one.type === type && one.id === id) as Extract<LiveResponse, { type: Type }>[];
  }

  count(id: number): number {
    return this.of("changes", id).reduce((sum, { count }) => sum + count, 0);
  }
}

test("a ticket opens one socket, once", async () => {
  const name = await ticket();
  const first = new Live(name);
  await once(first.socket, "open");
  for (const wrong of [name, "", "none"]) {
    const refused = new Live(wrong);
    const [error] = (await once(refused.socket, "error")) as [Error];
    expect(error.message).toContain("Unexpected server response");
  }
  first.socket.close();
  await once(first.socket, "close");
});

test("many watches share a socket; every change is counted, the newest are sent", async () => {
  const live = await Live.open();
  live.send({ type: "watch", id: 0, prefix: b64("a/"), valueBytes: 3 });
  live.send({ type: "watch", id: 7, prefix: "" });
  await eventually(() => live.of("watching", 0).length === 1 && live.of("watching", 7).length === 1);
  await etcd.client.put("a/1", "first");
  await etcd.client.put("b/1", "x");
  await etcd.client.delete("a/1");
  await eventually(() => live.count(0) === 2 && live.count(7) === 3);
  expect(live.of("changes", 0).flatMap(({ changes }) => changes)).toMatchObject([
    { type: "put", key: b64("a/1"), size: 5, value: b64("fir"), version: "1" },
    { type: "delete", key: b64("a/1") },
  ]);
  const many = Array.from({ length: 500 }, (_, i) => `a/${i}`);
  for (let from = 0; from < many.length; from += 100)
    await etcd.client
      .txn()
      .do(...many.slice(from, from + 100).map((key) => op.put(key, "")))
      .commit();
  await eventually(() => live.count(0) === 502);
  for (const { changes } of live.of("changes", 0)) expect(changes.length).toBeLessThanOrEqual(200);
  expect(text(live.of("changes", 0).at(-1)?.changes.at(-1)?.key ?? "")).toBe("a/499");

  const told = live.of("changes", 0);
  expect(told.reduce((sum, { moves }) => sum + moves, 0)).toBe(502);
  // 500 changes in one message are more than it tells.
  for (const { count, changes, cut } of told) expect([count, cut]).toEqual([cut ? count : changes.length, count > changes.length]);

  live.send({ type: "cancel", id: 0 });
  await eventually(() => live.of("ended", 0).length === 1);
  expect(live.of("ended", 0)).toEqual([{ type: "ended", id: 0 }]);
  await etcd.client.put("a/after", "");
  await eventually(() => live.count(7) === 504);
  expect(live.count(0)).toBe(502);
  live.socket.close();
});

test("a live view sends the last change of each visible key, and counts all changes", async () => {
  await etcd.client.put("d/1", "");
  const { revision } = await etcd.client.put("d/5", "");
  const live = await Live.open();
  live.send({ type: "watch", id: 1, prefix: b64("d/") });
  await eventually(() => live.of("watching", 1).length === 1);
  live.send({ type: "show", id: 1, ranges: [[b64("d/1"), b64("d/2")]], revision: String(revision) });
  // It has arrived when the next one is answered.
  live.send({ type: "watch", id: 2, prefix: b64("none/") });
  await eventually(() => live.of("watching", 2).length === 1);
  for (let i = 0; i < 50; i += 1)
    await etcd.client
      .txn()
      .do(op.put("d/1", String(i)), op.put("d/5", ""))
      .commit();
  await eventually(() => live.count(1) === 100);
  const told = live.of("changes", 1);
  for (const { changes } of told) expect(changes.map(({ key }) => text(key))).toEqual(["d/1"]);
  expect(told.at(-1)?.changes[0]?.modRevision).toBe(String(revision + 50));
  expect(told.map(({ moves, cut }) => [moves, cut])).toEqual(told.map(() => [0, false]));

  // Whoever shows something else, as it was before the last change, has missed what came since.
  live.send({ type: "show", id: 1, ranges: [[b64("d/5"), b64("d/6")]], revision: String(revision) });
  await eventually(() => live.of("changes", 1).at(-1)?.cut === true);
  expect(live.of("changes", 1).at(-1)).toMatchObject({ count: 0, changes: [] });
  live.socket.close();
});

test("a live view counts from a past revision and requests a reload, also after a compaction", async () => {
  const { revision } = await etcd.client.put("c/1", "");
  await etcd.client.put("c/2", "");
  await etcd.client.put("other", "");
  const live = await Live.open();
  live.send({ type: "watch", id: 1, prefix: b64("c/"), revision: String(revision) });
  await eventually(() => live.count(1) > 0);
  expect(live.of("changes", 1)).toMatchObject([{ count: 2, cut: true, revision: String(revision + 2) }]);
  await etcd.client.compact(revision + 2);
  live.send({ type: "watch", id: 2, prefix: b64("c/"), revision: String(revision) });
  await eventually(() => live.of("changes", 2).length > 0);
  expect(live.of("changes", 2)).toMatchObject([{ count: 0, moves: 1, cut: true }]);
  await etcd.client.put("c/3", "");
  await eventually(() => live.count(1) === 3 && live.count(2) === 1);
  live.socket.close();
});

test("a request with many changes is counted only in the views that it affects", async () => {
  for (let from = 0; from < 10_000; from += 100) {
    const puts = Array.from({ length: 100 }, (_, i) => op.put(`many/${i % 2}/${from + i}`, ""));
    await etcd.client
      .txn()
      .do(...puts)
      .commit();
  }
  const live = await Live.open();
  for (const [id, prefix] of ["many/0/", "none/"].entries()) live.send({ type: "watch", id, prefix: b64(prefix) });
  await eventually(() => live.of("watching", 1).length === 1);
  await etcd.client.delete("many/", { prefix: true });
  await etcd.client.put("many/0/behind", "");
  await eventually(() => live.count(0) === 5001);
  expect(live.of("changes", 1)).toEqual([]);
  live.socket.close();
});

test("a view loaded before its watch's start revision must reload", async () => {
  const { revision } = await etcd.client.put("e/1", "");
  await etcd.client.put("e/1", "newer");
  const live = await Live.open();
  live.send({ type: "watch", id: 1, prefix: b64("e/") });
  live.send({ type: "show", id: 1, ranges: [[b64("e/"), b64("e0")]], revision: String(revision) });
  await eventually(() => live.of("changes", 1).some(({ cut }) => cut));
  live.socket.close();
});

test("the number of live views is limited, and a closed view frees its slot", async () => {
  const sockets = await Promise.all(Array.from({ length: 5 }, () => Live.open()));
  for (const live of sockets) for (let id = 0; id < 60; id += 1) live.send({ type: "watch", id, prefix: "" });
  await eventually(() => sockets.some(({ heard }) => heard.some((one) => one.type === "ended" && one.error?.reason === "console-busy")));
  // So that its page comes again.
  await eventually(() => sockets.some(({ socket }) => socket.readyState === WebSocket.CLOSED));
  for (const live of sockets) live.socket.close();
  await eventually(async () => {
    const live = await Live.open();
    for (let id = 0; id < 60; id += 1) live.send({ type: "watch", id, prefix: "" });
    await eventually(() => live.heard.length >= 60 || live.socket.readyState !== WebSocket.OPEN);
    live.socket.close();
    return live.of("watching", 59).length === 1;
  });
});

test("a malformed request closes only its socket", async () => {
  for (const wrong of [
    "{",
    "5",
    '{"type":"watch","id":-1,"prefix":""}',
    '{"type":"watch","id":1,"prefix":5}',
    '{"type":"drop","id":1}',
    '{"type":"show","id":1,"ranges":[["a"]],"revision":"1"}',
  ]) {
    const live = await Live.open();
    live.socket.send(wrong);
    const [code] = (await once(live.socket, "close")) as [number];
    expect([wrong, code]).toEqual([wrong, 1008]);
  }
  expect(etcd.server.status).toBe("ready");
});
