/** The past on the console: histories, the bin, changes. */
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { op } from "../../../src/index.ts";
import { startTestEtcd, type TestEtcd } from "../../../src/testing/index.ts";
import { allPages, b64, type CallConsole, consoleOf, text } from "./support.ts";

let etcd: TestEtcd;
let request: CallConsole;
const at: Record<string, number> = {};

/** Notes the newest revision under a name. */
async function note(name: string): Promise<void> {
  at[name] = Number((await request("about", {})).revision);
}

beforeAll(async () => {
  etcd = await startTestEtcd();
  request = consoleOf(etcd.server);
  const { client } = etcd;
  await client.put("app/color", "red");
  await client.put("app/color", "green");
  await note("green");
  await client.put("app/size", "12");
  await client.txn().do(op.put("app/size", "13"), op.delete("app/color"), op.put("other", "x")).commit();
  await note("txn");
  await client.put("app/color", "blue!");
  await note("blue");
  await client.delete("app/size");
  await note("gone");
  const lease = await client.lease({ ttlSeconds: 600, keepAlive: false });
  await client.put("app/leased", "here", { lease: lease.id });
  await note("leased");
  await lease.close();
  await note("revoked");
});

afterAll(() => etcd.close());

describe("history", () => {
  test("lists a key's changes newest first, with deletions, page by page", async () => {
    const whole = await request("history", { key: b64("app/color"), valueBytes: 3 });
    const shown = whole.changes.map((change) =>
      change.type === "put" ? `${change.modRevision} ${text(change.value ?? "")} of ${change.size}` : `${change.modRevision} deleted`,
    );
    const green = at.green as number;
    expect(shown).toEqual([`${at.blue} blu of 5`, `${at.txn} deleted`, `${green} gre of 5`, `${green - 1} red of 3`]);
    const pages = await allPages((from) =>
      request("history", { key: b64("app/color"), valueBytes: 3, limit: 3, ...(from === undefined ? {} : { from }) }),
    );
    expect(pages.map(({ changes }) => changes.length)).toEqual([3, 1]);
    expect(pages.flatMap(({ changes }) => changes)).toEqual(whole.changes);
    expect((await request("history", { key: b64("never") })).changes).toEqual([]);
  });
});

describe("the list of deleted keys", () => {
  test("has their last values, and marks those deleted with their lease", async () => {
    const { keys } = await request("deleted", { prefix: b64("app/"), valueBytes: 10 });
    expect(keys.map(({ revision, last, leaseGone }) => [text(last.key), text(last.value ?? ""), revision, leaseGone])).toEqual([
      ["app/leased", "here", String(at.revoked), true],
      ["app/size", "13", String(at.gone), false],
    ]);
    const own = await allPages((from) => request("deleted", { leased: false, limit: 1, ...(from === undefined ? {} : { from }) }));
    expect(own.flatMap((page) => page.keys.map(({ last }) => text(last.key)))).toEqual(["app/size"]);
    // What it names can really be read.
    const before = await etcd.client.get("app/size", { revision: (at.gone as number) - 1 });
    expect(before).toMatchObject({ value: "13" });
  });
});

describe("changes", () => {
  test("come in groups, one for each revision, with the sizes before", async () => {
    const { groups } = await request("changes", { prefix: b64("app/") });
    expect(groups[0]).toMatchObject({
      revision: String(at.revoked),
      count: 1,
      changes: [{ type: "delete", key: b64("app/leased"), previousSize: 4 }],
    });
    const txn = groups.find(({ revision }) => revision === String(at.txn));
    expect(txn?.changes.map((change) => [change.type, text(change.key), change.previousSize])).toEqual([
      ["put", "app/size", 2],
      ["delete", "app/color", 5],
    ]);
    const revisions = groups.map(({ revision }) => Number(revision));
    expect(revisions).toEqual([...revisions].sort((a, b) => b - a));
    const pages = await allPages((from) => request("changes", { prefix: b64("app/"), limit: 2, ...(from === undefined ? {} : { from }) }));
    expect(pages.flatMap((page) => page.groups)).toEqual(groups);
    const between = await request("changes", { after: String(at.txn), upTo: String(at.gone) });
    expect(between.groups.map(({ revision }) => Number(revision))).toEqual([at.gone, at.blue]);
    expect(between).not.toHaveProperty("next");
  });

  test("are counted by time", async () => {
    const { after, width, bars, revision } = await request("activity", { bars: 1000 });
    expect([after, width]).toEqual(["1", 1]);
    // The transaction changed three keys.
    expect(bars).toEqual(Array.from({ length: Number(revision) - 1 }, (_, i) => (i + 2 === at.txn ? 3 : 1)));
    expect((await request("activity", { bars: 2 })).bars).toHaveLength(2);
  });
});

test("compacted revisions disappear from all history views, which report the oldest revision", async () => {
  await etcd.client.compact(at.gone as number);
  const compactRevision = String(at.gone);
  const history = await request("history", { key: b64("app/color") });
  expect([history.compactRevision, history.changes.map(({ modRevision }) => Number(modRevision))]).toEqual([compactRevision, [at.blue]]);
  const bin = await request("deleted", {});
  expect([bin.compactRevision, bin.keys.map(({ last }) => text(last.key))]).toEqual([compactRevision, ["app/leased"]]);
  const { groups, next } = await request("changes", {});
  expect([groups.map(({ revision }) => Number(revision)), next]).toEqual([[at.revoked, at.leased], undefined]);
  expect((await request("activity", {})).after).toBe(compactRevision);
});

test("a response holds at most a megabyte of values, and reports the size of all", async () => {
  for (let i = 0; i < 20; i += 1) await etcd.client.put("long", "x".repeat(100_000));
  const { changes } = await request("history", { key: b64("long"), valueBytes: 65_536 });
  expect(changes).toHaveLength(20);
  expect(changes.every((change) => change.type === "put" && change.size === 100_000)).toBe(true);
  expect(changes.filter((change) => change.type === "put" && change.value !== undefined)).toHaveLength(16);
});
