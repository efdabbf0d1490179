/** Looking for keys on the console: folders, places in the list, parts of keys. */
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { op } from "../../../src/index.ts";
import { startTestEtcd, type TestEtcd } from "../../../src/testing/index.ts";
import { allPages, b64, type CallConsole, consoleOf, refusal, text } from "./support.ts";

let etcd: TestEtcd;
let ask: CallConsole;
/** Before `config/late` came. */
let earlier: string;

const NAMES = ["a", "a/b", "a/c/d", "config", "config/color", "config/size", "plain", "ÿ/last", "~"];

beforeAll(async () => {
  etcd = await startTestEtcd();
  ask = consoleOf(etcd.server);
  const many = Array.from({ length: 700 }, (_, i) => `many/${String(i).padStart(4, "0")}`);
  const all = [...NAMES.map((name) => Buffer.from(name, "latin1")), ...many];
  for (let from = 0; from < all.length; from += 100) {
    await etcd.client
      .txn()
      .do(...all.slice(from, from + 100).map((key) => op.put(key, `value of ${key.toString()}`)))
      .commit();
  }
  earlier = (await ask("about", {})).revision;
  await etcd.client.put("config/late", "");
});

afterAll(() => etcd.close());

test("`about` identifies the responding member", async () => {
  const about = await ask("about", {});
  expect(about).toMatchObject({ auth: { enabled: false, isRoot: true }, alarms: [], compactRevision: "-1", limits: { txnOps: 128 } });
  expect(about.leader?.id).toBe(about.member.id);
  expect(BigInt(about.member.id).toString(16)).toBe(etcd.server.id);
});

describe("tree", () => {
  const folders = async (request: Parameters<typeof ask<"tree">>[1]): Promise<string[]> => {
    const pages = await allPages((from) => ask("tree", { ...request, ...(from === undefined ? {} : { from }) }));
    return pages.flatMap((page) => page.folders.map(({ prefix, count, isKey }) => `${text(prefix)} ${count}${isKey ? " key" : ""}`));
  };

  test("gives folders with their counts, and which of them are keys", async () => {
    expect(await folders({})).toEqual(["a/ 2 key", "config/ 3 key", "many/ 700", "\xff/ 1"]);
    expect((await ask("tree", {})).count).toBe(NAMES.length + 701);
    expect(await folders({ limit: 1 })).toEqual(await folders({}));
    expect(await folders({ prefix: b64("a/") })).toEqual(["a/c/ 1"]);
    expect(await folders({ prefix: b64("many/") })).toEqual([]);
    expect(await folders({ prefix: b64("\xff") })).toEqual(["\xff/ 1"]);
  });

  test("finds a new folder among keys that had none", async () => {
    await using own = await startTestEtcd();
    const below = async (prefix: string): Promise<string[]> =>
      (await consoleOf(own.server)("tree", { prefix: b64(prefix) })).folders.map((folder) => text(folder.prefix));
    for (const key of ["flat/1", "flat/3"]) await own.client.put(key, "");
    expect(await below("flat/")).toEqual([]);
    expect(await below("")).toEqual(["flat/"]);
    await own.client.put("flat/2/deep", "");
    expect(await below("flat/")).toEqual(["flat/2/"]);
  });

  test("supports other separators and past revisions", async () => {
    expect(await folders({ separator: b64("l") })).toEqual(["config/col 1", "config/l 1", "pl 1", "\xff/l 1"]);
    expect(await folders({ revision: earlier })).toEqual(["a/ 2 key", "config/ 2 key", "many/ 700", "\xff/ 1"]);
    expect(await refusal(ask("tree", { separator: "" }))).toBe("console-wrong-request");
  });
});

describe("keys", () => {
  test("begin at any place of the list, or at a key", async () => {
    const middle = await ask("keys", { prefix: b64("many/"), rank: 350, limit: 2, valueBytes: 5 });
    expect(middle).toMatchObject({ count: 700, rank: 350 });
    expect(middle.keys.map((row) => [text(row.key), row.size, text(row.value ?? ""), row.version])).toEqual([
      ["many/0350", 18, "value", "1"],
      ["many/0351", 18, "value", "1"],
    ]);
    const behind = await ask("keys", { prefix: b64("many/"), key: b64("many/0699x"), limit: 2 });
    expect(behind).toMatchObject({ count: 700, rank: 700, keys: [] });
    const at = await ask("keys", { key: b64("config/a"), limit: 1 });
    expect([at.rank, text(at.keys[0]?.key ?? "")]).toEqual([4, "config/color"]);
    expect((await ask("keys", { rank: 10_000 })).keys).toEqual([]);
    expect(await ask("keys", { prefix: b64("none/") })).toMatchObject({ count: 0, rank: 0, keys: [] });
    expect((await ask("keys", { prefix: b64("config/"), revision: earlier })).keys).toHaveLength(2);
  });

  test("name their lease", async () => {
    await using lease = await etcd.client.lease({ ttlSeconds: 600 });
    await etcd.client.put("leased", "x", { lease: lease.id });
    const { keys } = await ask("keys", { prefix: b64("leased") });
    expect(keys).toMatchObject([{ lease: String(lease.id), size: 1 }]);
    expect((await ask("keys", { prefix: b64("plain") })).keys[0]).not.toHaveProperty("lease");
    await etcd.client.delete("leased");
  });
});

describe("search", () => {
  test("finds a part of any key, with how far it has come", async () => {
    const pages = await allPages((from) => ask("search", { text: b64("7"), limit: 50, ...(from === undefined ? {} : { from }) }));
    const found = pages.flatMap(({ keys }) => keys.map(text));
    expect(found).toEqual(Array.from({ length: 700 }, (_, i) => `many/${String(i).padStart(4, "0")}`).filter((key) => key.includes("7")));
    expect(pages.length).toBeGreaterThan(2);
    expect(pages.at(-1)).toMatchObject({ looked: NAMES.length + 701, count: NAMES.length + 701 });
    expect(pages[0]?.looked).toBeLessThan(NAMES.length + 701);
  });

  test("finds a part of any value below a prefix", async () => {
    await etcd.client.put("values/1", "the Needle");
    await etcd.client.put("values/2", "hay");
    await etcd.client.put("values/3", "needles");
    const found = async (more: object): Promise<string[]> => {
      const pages = await allPages((from) =>
        ask("search", { text: b64("needle"), inValues: true, limit: 1, ...more, ...(from === undefined ? {} : { from }) }),
      );
      return pages.flatMap(({ keys }) => keys.map(text));
    };
    expect(await found({ prefix: b64("values/") })).toEqual(["values/3"]);
    expect(await found({ ignoreCase: true })).toEqual(["values/1", "values/3"]);
    expect(await found({ prefix: b64("many/") })).toEqual([]);
    await etcd.client.delete("values/", { prefix: true });
  });

  test("ignores the case of letters but not of other bytes, and takes nothing for a pattern", async () => {
    const found = async (part: string): Promise<string[]> => (await ask("search", { text: b64(part), ignoreCase: true })).keys.map(text);
    expect(await found("COLOR")).toEqual(["config/color"]);
    expect(await found("\xdf")).toEqual([]);
    expect(await found("\xff/LA")).toEqual(["\xff/last"]);
    expect(await found("a.b")).toEqual([]);
    expect(await found("~")).toEqual(["~"]);
  });
});

test("the error names the invalid part of a request", async () => {
  const wrong: readonly [string, object][] = [
    ["limit", { limit: 0 }],
    ["limit", { limit: "5" }],
    ["prefix", { prefix: "%%" }],
    ["revision", { revision: "x" }],
    ["from", { from: "somewhere" }],
    ["lmit", { lmit: 5 }],
  ];
  for (const [name, request] of wrong)
    await expect(ask("tree", request)).rejects.toMatchObject({
      reason: "console-wrong-request",
      message: expect.stringContaining(name) as string,
    });
  expect(await refusal(ask("keys", { revision: "999999" }))).toBe("future-revision");
});
