/** Cursors, `getMany`, ranges in `stm`, TTL extensions and errors that name their key, over every transport. */
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { seededRandom } from "../../../src/base/random.ts";
import { Barrier, Queue, RateLimiter, stm, WorkQueue } from "../../../src/client/concurrency/index.ts";
import { type EtcdClient, EtcdError, InvalidCursorError, json, op, type Page, utf8 } from "../../../src/client/index.ts";
import { faultRun, startTestEtcd, type TestEtcd } from "../../../src/testing/index.ts";
import { seeds } from "../../support/amounts.ts";
import { eventually } from "../../support/waiting.ts";
import { failureOf, faultyClient, WAYS } from "./support.ts";

let etcd: TestEtcd;

beforeAll(async () => {
  etcd = await startTestEtcd({ listen: true });
});

afterAll(() => etcd.close());

const keysOf = ({ kvs }: Page<unknown>): string => kvs.map(({ key }) => key).join(" ");
const fill = (client: EtcdClient, keys: readonly string[]): Promise<unknown> => Promise.all(keys.map((key) => client.put(key, `"${key}"`)));
const numbered = (count: number): string[] => Array.from({ length: count }, (_, n) => `n/${String(n).padStart(3, "0")}`);

describe.each(WAYS)("$name", (way) => {
  const connect = (name: string): EtcdClient => way.connect(etcd).namespace(`${way.name}/${name}/`);

  test("cursors lead in both directions, on another client and after a compaction", async () => {
    await using client = connect("pages");
    await using other = connect("pages").withValues(json());
    await fill(client, ["a", "a/1", "a/2", "a/3", "a/4", "a/5", "a0"]);
    const first = await client.page("a/", { limit: 2, descending: true, cursor: null });
    await client.compact((await client.put("b", "")).revision);
    const read = (cursor: string | undefined) => other.page("a/", { limit: 2, descending: true, cursor });
    const second = await read(first.next);
    const third = await read(second.next);
    const firstAgain = await read((await read(third.previous)).previous);
    expect([first, second, third, firstAgain].map(keysOf)).toEqual(["a/5 a/4", "a/3 a/2", "a/1", "a/5 a/4"]);
    expect([first.previous, third.next, firstAgain.previous, third.kvs[0]?.value]).toEqual([undefined, undefined, undefined, "a/1"]);
    expect(first.next).toMatch(/^[\w-]{6}$/);
  });

  test("a cursor never leaves the call's range, and a malformed one is rejected", async () => {
    await using client = connect("bounds");
    await fill(client, ["a", "b", "c", "d", "e", "f"]);
    const cursors: (string | undefined)[] = [];
    for (let limit = 1; limit <= 5; limit += 1) {
      const { next } = await client.page("", { limit });
      cursors.push(next, (await client.page("", { cursor: next })).previous);
    }
    const pages = await Promise.all(cursors.map((cursor) => client.page("c", { end: "e", cursor })));
    expect(pages.map(keysOf)).toEqual(["c d", "", "c d", "", "d", "c", "", "c d", "", "c d"]);
    for (const cursor of ["?", "abc", "AAAAAA", `${cursors[0]}A`, cursors[0]?.slice(0, -1), ["x"], 5])
      await expect(client.page("", { cursor: cursor as string })).rejects.toThrow(InvalidCursorError);
    await expect(client.page("b", { cursor: cursors[0] })).rejects.toMatchObject({ reason: "invalid-cursor" });
  });

  test("getMany returns more than 128 keys in the order of the call", async () => {
    await using client = connect("many");
    const keys = numbered(300).reverse();
    await fill(client, keys);
    const { revision } = await client.delete("n/007");
    const found = await client.withValues(json()).getMany([...keys, "missing", "n/001"]);
    expect(found.map((kv) => kv?.value)).toEqual([...keys.map((key) => (key === "n/007" ? undefined : key)), undefined, "n/001"]);
    expect((await client.getMany(["n/007"], { revision: revision - 1 }))[0]?.key).toBe("n/007");
    expect(await client.getMany([])).toEqual([]);
  });

  test.each<[string, (client: EtcdClient) => Promise<unknown>, number]>([
    ["appears", (client) => client.put("s/3", "new"), 2],
    ["changes", (client) => client.put("s/1", "new"), 2],
    ["is deleted", (client) => client.delete("s/2"), 2],
    ["stays", (client) => client.put("s0", "new"), 1],
  ])("stm notices whether a key of a range %s", async (name, change, attempts) => {
    for (const isolation of ["serializable-snapshot", "serializable", "repeatable-reads"] as const) {
      await using client = connect(`${name}/${isolation}`);
      const queue = new WorkQueue(client, "mails");
      await fill(client, ["s/1", "s/2"]);
      let runs = 0;
      const work = stm(
        client,
        async (tx) => {
          tx.put("seen", String((await tx.range("s/")).length));
          tx.do(queue.addOp("mail"));
          if (runs++ === 0) await change(client);
        },
        { isolation },
      );
      expect((await work).attempts).toBe(attempts);
      expect([Number((await client.get("seen"))?.value), (await queue.counts()).waiting]).toEqual([
        await client.count("s/", { prefix: true }),
        1,
      ]);
    }
  });

  test("a range in stm shows the transaction's own writes, and one that is too large is rejected", async () => {
    await using client = connect("own");
    await fill(client, [...numbered(200), "s/1", "s/3"]);
    const { value } = await stm(client.withValues(json()), async (tx) => {
      tx.put("s/2", 2);
      tx.put("t", 3);
      tx.delete("s/3");
      return tx.range("s/");
    });
    expect(value).toEqual([
      { key: "s/1", value: "s/1" },
      { key: "s/2", value: 2 },
    ]);
    const failure = await failureOf(stm(client, async (tx) => tx.put("count", String((await tx.range("n/")).length))));
    expect(failure).toMatchObject({ reason: "invalid-use", message: expect.stringContaining("of which 200 are keys of ranges") as string });
  });

  test("errors name the key or the type that is wrong", async () => {
    await using client = connect("errors");
    await client.put("k/legacy", "{");
    const typed = client.withValues(json());
    for (const call of [typed.get("k/legacy"), typed.page("k/"), typed.getMany(["k/legacy"]), stm(typed, (tx) => tx.range("k/"))].map(
      failureOf,
    ))
      expect((await call).message).toBe('the value of "k/legacy" cannot be decoded');
    const nested = op.txn({ do: [op.put("either", "1")], else: [op.put("either", "2"), op.put("b/1", "")] });
    expect(
      await failureOf(
        client
          .txn()
          .do(op.put("a", ""), nested, op.delete("b/", { prefix: true }))
          .commit(),
      ),
    ).toMatchObject({
      reason: "duplicate-key",
      message: 'etcdserver: duplicate key given in txn request: "b/1"',
    });
    expect((await failureOf(client.page("k/", { limit: "5" as never }))).message).toBe('limit must be a whole number, not the string "5"');
  });
});

test.each(seeds(30))("pages have each lasting key once while others come and go, seed %i", async (seed) => {
  const random = seededRandom(seed);
  const client = etcd.client.namespace(`churn/${seed}/`);
  const keys = numbered(60);
  const lasting = keys.filter(() => random.below(2) === 0);
  const others = [...keys.filter((key) => !lasting.includes(key)), ...keys.map((key) => `${key}\0`)];
  await fill(client, lasting);
  for (const descending of [false, true]) {
    let cursor: string | undefined;
    let lastPage: string[] = [];
    for (const direction of ["next", "previous"] as const) {
      const seen: string[] = [];
      let page: Page;
      do {
        const other = others[random.below(others.length)] as string;
        await client.compact((await client.put(others[random.below(others.length)] as string, "")).revision);
        await client.delete(other);
        page = await client.page("n/", { limit: 1 + random.below(7), descending, cursor });
        const found = page.kvs.map(({ key }) => key);
        seen.splice(direction === "next" ? seen.length : 0, 0, ...found);
        cursor = page[direction];
      } while (cursor !== undefined);
      const expected = direction === "next" ? lasting : lasting.filter((key) => !lastPage.includes(key));
      expect(seen.filter((key) => lasting.includes(key))).toEqual(descending ? expected.toReversed() : expected);
      expect(new Set(seen).size).toBe(seen.length);
      lastPage = page.kvs.map(({ key }) => key);
      cursor = page.previous;
    }
  }
});

test("getMany reads one revision on a server with a low limit, and starts over after a compaction", async () => {
  await using small = await startTestEtcd({ config: { maxTxnOps: 10 } });
  const keys = numbered(40);
  const { kv } = small.server.services;
  await fill(small.client, keys);
  let reads = 0;
  const txn: typeof kv.txn = async (request, context) => {
    const response = await kv.txn(request, context);
    reads += 1;
    await Promise.all(keys.map((key) => small.client.put(key, String(reads))));
    if (reads === 2) await small.client.compact(await small.client.revision());
    return response;
  };
  await using client = faultyClient({ ...small, server: { services: { ...small.server.services, kv: { ...kv, txn } } } } as TestEtcd, {});
  expect(new Set((await client.getMany(keys)).map((found) => found?.value))).toEqual(new Set(["2"]));
});

test("touch extends the TTL of one key, and does not bring an expired one back", async () => {
  await using own = await startTestEtcd();
  const { client } = own;
  await client
    .txn()
    .do(...["a", "b"].map((key) => op.put(key, "session", { ttlSeconds: 600 })))
    .commit();
  await own.advance(400_000);
  await client.touch("a", { ttlSeconds: 600 });
  await own.advance(400_000);
  expect((await client.getMany(["a", "b"])).map((kv) => kv?.value)).toEqual(["session", undefined]);
  expect((await failureOf(client.touch("b", { ttlSeconds: 600 }))).reason).toBe("key-not-found");
  await own.advance(400_000);
  expect(await client.getMany(["a", "b"])).toEqual([undefined, undefined]);
});

test("a range in stm works with keys that do not encode to the same bytes again, and with the namespace's own key", async () => {
  await fill(etcd.client, ["codec/", "codec/007", "codec/8"]);
  const client = etcd.client
    .namespace("codec/")
    .withKeys({ encode: (key: number) => utf8.encode(String(key)), decode: (key) => Number(utf8.decode(key)) });
  const work = stm(
    client,
    async (tx) => {
      tx.put(9, "");
      return (await tx.range("")).map(({ key }) => key);
    },
    { attemptsMax: 1 },
  );
  expect((await work).value).toEqual([0, 7, 8, 9]);
});

test("arguments of the wrong type are rejected", async () => {
  const { client } = etcd;
  expect((await failureOf(client.page("", { descending: "false" as never }))).message).toBe(
    'descending must be true or false, not "false"',
  );
  expect((await failureOf(stm(client, (tx) => tx.do(Promise.resolve() as never)))).message).toContain("addOp");
});

test("a range call that lacks the prefix option is rejected", async () => {
  const client = etcd.client.namespace("lacks/");
  await fill(client, ["a/1"]);
  const lacksPrefix = { reason: "invalid-use", message: expect.stringContaining("pass { prefix: true }") };
  for (const method of ["range", "delete"] as const) await expect(client[method]("a/")).rejects.toMatchObject(lacksPrefix);
  for (const method of ["keys", "count"] as const) await expect(client[method]("user:")).rejects.toMatchObject(lacksPrefix);
  for (const method of ["pages", "entries"] as const) await expect(client[method]("a").next()).rejects.toMatchObject(lacksPrefix);
  expect(() => op.range("a/")).toThrow(expect.objectContaining(lacksPrefix));
  await expect(client.watch("a/").ready).rejects.toMatchObject(lacksPrefix);
  await expect(client.watch("a/").next()).rejects.toMatchObject(lacksPrefix);
  const txn = client.txn().do(op.put("b", ""), op.txn({ do: [op.delete("a/")] }));
  await expect(txn.commit()).rejects.toMatchObject(lacksPrefix);
  expect(keysOf(await client.page(""))).toBe("a/1");
});

test("delete and watch accept a key that ends in a slash if it is stored, or has no keys below it", async () => {
  const client = etcd.client.namespace("tokens/");
  await fill(client, ["a/", "a/1", "b/", "b/1"]);
  await using stored = client.watch("a/");
  await using absent = client.watch("c/");
  await Promise.all([stored.ready, absent.ready]);
  expect([(await client.delete("a/")).deleted, (await client.delete("c/")).deleted]).toEqual([1, 0]);
  expect((await client.txn().do(op.delete("b/"), op.delete("c/")).commit()).results).toMatchObject([{ deleted: 1 }, { deleted: 0 }]);
  expect((await stored.next()).value?.events).toMatchObject([{ type: "delete", key: "a/" }]);
  expect(keysOf(await client.page(""))).toBe("a/1 b/1");
});

test("a job whose finish deletes a folder without the prefix option fails alone", async () => {
  const client = etcd.client.namespace("finish/");
  await fill(client, ["folder/1", "token/"]);
  const queue = new WorkQueue(client, "q", { attempts: 1, onError: () => undefined });
  for (const id of ["folder/", "token/"]) await queue.add("", { id });
  const both = Promise.withResolvers<void>();
  let started = 0;
  await using _worker = queue.work(
    async ({ id, finish }) => {
      if (++started === 2) both.resolve();
      await both.promise;
      await finish(op.delete(id));
    },
    { concurrency: 2 },
  );
  await eventually("one job is dead, and the other done", async () => (await queue.counts()).dead === 1 && !(await queue.get("token/")));
  expect(await queue.deadLetters()).toMatchObject([{ id: "folder/", error: expect.stringContaining("prefix: true") }]);
  expect(await client.get("token/")).toBeUndefined();
});

test("a key that ends in a slash can be selected alone, also by recipes", async () => {
  const client = etcd.client.namespace("slash/");
  await fill(client, ["a/", "a/1", "q/"]);
  expect(await client.count("a/", { prefix: false })).toBe(1);
  await stm(client, async (tx) => (await tx.get("a/")) === undefined || tx.delete("a/"));
  await new Queue(client, "q").dequeue();
  const barrier = new Barrier(client, "gate/");
  await barrier.hold();
  await Promise.all([barrier.wait(), barrier.release()]);
  const limiter = new RateLimiter(client, "paths", { limit: 1, windowMs: 60_000 });
  await limiter.consume("/api/");
  await limiter.reset("/api/");
  expect(keysOf(await client.page(""))).toBe("a/1");
});

test.each(seeds(20))("concurrent stm calls never book more than ten seats through faults, seed %i", async (seed) => {
  const { value } = await faultRun({
    seed,
    durationMs: 4000,
    body: async (run) => {
      const counts: number[] = [];
      const book = async (name: string): Promise<void> => {
        const client = run.client(name);
        for (let n = 0; !run.signal.aborted; n += 1) {
          const booking = stm(
            client,
            async (tx) => {
              const seats = await tx.range("seats/");
              counts.push(seats.length);
              if (seats.length < 10) tx.put(`seats/${name}-${n}`, "");
              else if (n % 3 === 0) tx.delete(seats[n % 10]?.key as string);
            },
            { timeoutMs: 2000 },
          );
          await booking.catch((error: unknown) => {
            if (!EtcdError.is(error)) throw error;
          });
          await run.sleep(10);
        }
      };
      await Promise.all(["a", "b", "c", "d"].map(book));
      return Math.max(...counts, await run.client().count("seats/", { prefix: true }));
    },
  });
  expect(value).toBe(10);
});

test("a read-only stm can begin with a key that ends in a slash", async () => {
  await etcd.client.put("slash/", "v");
  expect((await stm(etcd.client, (tx) => tx.get("slash/"), { isolation: "repeatable-reads" })).value).toBe("v");
});
