/** Ranges and bulk calls beside a replica of another version of the program. */
import { describe, expect, it, onTestFinished } from "vitest";
import { z } from "zod";
import { portableClock } from "../../../src/client/clock.ts";
import { Collection, DuplicateError, stm } from "../../../src/client/concurrency/index.ts";
import { type EtcdClient, localClient } from "../../../src/client/index.ts";
import { startEtcd } from "../../../src/index.ts";
import { OldReplica } from "../../support/old-replica.ts";
import { started } from "./collection-setup.ts";

const narrow = z.object({ id: z.number(), room: z.string(), state: z.enum(["booked"]) });
const wide = narrow.extend({ state: z.enum(["booked", "held"]) });
const indexes = { room: { key: ["room", "id"] } } as const;
const older = (client: EtcdClient) => new Collection(client, "bookings", { schema: narrow, id: ({ id }) => id, indexes });
const newer = (client: EtcdClient) => new Collection(client, "bookings", { schema: wide, id: ({ id }) => id, indexes });
const withoutIndex = (client: EtcdClient) => new Collection(client, "bookings", { schema: wide, id: ({ id }) => id });
const booked = (id: number, room = "a") => ({ id, room, state: "booked" }) as const;
const held = (id: number, room = "a") => ({ id, room, state: "held" }) as const;
const roomA = { index: "room", parts: ["a"] } as const;

describe("a range in a transaction", { timeout: 60_000 }, () => {
  it.each(["before the backfill", "after it", "by 0.10.0"])("fails only if it selects an undecodable record, written %s", async (when) => {
    const client = await started();
    const old = older(client);
    if (when !== "before the backfill") await old.indexed();
    for (const one of [booked(1), held(2)])
      await (when === "by 0.10.0" ? new OldReplica(client, "bookings") : withoutIndex(client)).put(one);
    const read = async (selection: object) => (await stm(client, (tx) => old.in(tx).range({ ...roomA, ...selection }))).value;
    for (let pass = 0; pass < 2; pass++) {
      expect([await read({ parts: ["b"] }), await read({ before: 2 }), await read({ limit: 1 })]).toEqual([[], [booked(1)], [booked(1)]]);
      await expect(read({})).rejects.toMatchObject({ reason: "undecodable" });
      await expect(read({ descending: true, limit: 1 })).rejects.toMatchObject({ reason: "undecodable" });
      await old.indexed();
    }
    const replaced = await stm(client, (tx) =>
      old
        .in(tx)
        .put(booked(2))
        .then(() => old.in(tx).range(roomA)),
    );
    expect([replaced.value, await read({})]).toEqual(Array(2).fill([booked(1), booked(2)]));
  });

  it("stops retrying beside a busy replica of 0.10.0, and says why", async () => {
    const server = await startEtcd({ inMemory: true, listenClientUrls: [], listenPeerUrls: [] });
    onTestFinished(() => server.close());
    await server.ready;
    let runs = 0;
    const clock = { ...portableClock, monotonicMs: () => portableClock.monotonicMs() + runs * 2000 };
    const client = localClient({ members: [{ name: "a", services: () => server.services }], clock });
    onTestFinished(() => client.close());
    const [old, next] = [new OldReplica(server.client, "bookings"), newer(client)];
    await next.indexed();
    const starving = stm(
      client,
      async (tx) => {
        await next.in(tx).range(roomA);
        await next.in(tx).put(booked(0));
        await old.put(booked(++runs, "b"));
      },
      { attemptsMax: 30 },
    );
    await expect(starving).rejects.toMatchObject({ reason: "index-not-ready", message: expect.stringContaining("0.10.0") });
    expect([runs > 7, await next.get(0)]).toEqual([true, undefined]);
  });
});

it("deleteAll keeps a record that a newer schema has moved out of the selection meanwhile", { timeout: 60_000 }, async () => {
  const client = await started();
  const [old, next] = [older(client), newer(client)];
  await old.putAll(Array.from({ length: 300 }, (_, id) => booked(id)));
  await old.indexed();
  const firstBatch = client.watch(old.prefix, { prefix: true });
  await firstBatch.ready;
  const deleting = old.deleteAll(roomA);
  await firstBatch.next();
  firstBatch.close();
  await stm(client, async (tx) => {
    await next.in(tx).put(held(297));
    await next.in(tx).put(held(298, "b"));
    await withoutIndex(client).in(tx).put(held(299, "b"));
  });
  expect(await deleting).toMatchObject({ count: 298, skipped: 0, undecodable: [] });
  expect((await next.page()).records).toEqual([held(298, "b"), held(299, "b")]);
});

describe("a unique index beside one of 0.10.0", { timeout: 60_000 }, () => {
  const open = (client: EtcdClient) =>
    new Collection(client, "bookings", { schema: wide, id: ({ id }) => id, indexes: { room: { key: "room", unique: true } } });

  it("rejects the keys that the other release has taken, from its first write on", async () => {
    const client = await started();
    const old = new OldReplica<z.infer<typeof wide>>(client, "bookings", "room");
    await withoutIndex(client).putAll(Array.from({ length: 300 }, (_, id) => booked(id, `r${id}`)));
    await old.register();
    const next = open(client);
    await expect(next.put(booked(400, "r299"))).rejects.toThrow(DuplicateError);
    await old.put(booked(401, "new"));
    await expect(withoutIndex(client).put(booked(402, "new"))).rejects.toThrow(DuplicateError);
  });

  it.each([false, true])("leaves a mark, and makes a concurrent claim of that release fail (guard: %s)", async (hasGuard) => {
    const client = await started();
    await new OldReplica(client, "bookings", "id").register();
    const next = open(client);
    await next.indexed();
    if (hasGuard) await client.put("bookings/unique/room/guard", "");
    await next.put(booked(1));
    await next.put(booked(1, "b"));
    const revision = await client.revision();
    const keys = ["bookings/index/id.1.unique/pending/#a1", ...(hasGuard ? ["bookings/unique/room/guard"] : [])];
    expect((await client.getMany(keys)).map((kv) => kv?.modRevision)).toEqual(keys.map(() => revision));
  });
});
