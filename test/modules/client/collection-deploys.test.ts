/** Ranges and bulk calls beside a replica of another version of the program. */
import { describe, expect, it, onTestFinished } from "vitest";
import { z } from "zod";
import { portableClock } from "../../../src/client/clock.ts";
import { Collection, stm } from "../../../src/client/concurrency/index.ts";
import { type EtcdClient, localClient } from "../../../src/client/index.ts";
import { startEtcd } from "../../../src/index.ts";
import { started } from "./collection-setup.ts";

const narrow = z.object({ id: z.number(), room: z.string(), state: z.enum(["booked"]) });
const wide = narrow.extend({ state: z.enum(["booked", "held"]) });
const open = <T extends z.infer<typeof wide>>(client: EtcdClient, schema: z.ZodType<T>, version = 1) =>
  new Collection<T, number>(client, "bookings", {
    schema,
    id: ({ id }) => id,
    indexes: { room: { key: ({ room, id }) => [room, id], version } },
  });
const withoutIndex = (client: EtcdClient) => new Collection(client, "bookings", { schema: wide, id: ({ id }) => id });
const booked = (id: number, room = "a") => ({ id, room, state: "booked" }) as const;
const held = (id: number, room = "a") => ({ id, room, state: "held" }) as const;
const roomA = { index: "room", parts: ["a"] } as const;

describe("a range in a transaction", { timeout: 60_000 }, () => {
  it("does not report the place of a record from a newer schema and index version as free", async () => {
    const client = await started();
    const [old, next] = [open(client, narrow), open(client, wide, 2)];
    await old.put(booked(1));
    await Promise.all([old.indexed(), next.indexed()]);
    await next.put(held(2));
    const read = async (selection: object) => (await stm(client, (tx) => old.in(tx).range({ ...roomA, ...selection }))).value;
    // The record has a pending mark at first, and a skipped one after the backfill.
    for (let pass = 0; pass < 2; pass++) {
      await expect(read({})).rejects.toMatchObject({ reason: "undecodable" });
      await expect(read({ descending: true, limit: 1 })).rejects.toMatchObject({ reason: "undecodable" });
      expect([await read({ parts: ["b"] }), await read({ before: 2 })]).toEqual([[], [booked(1)]]);
      await old.indexed();
    }
  });

  it.each(["before", "after"])("reports no place as free beside an undecodable record from %s the backfill", async (when) => {
    const client = await started();
    const [old, next] = [withoutIndex(client), open(client, narrow)];
    if (when === "after") await next.indexed();
    await old.put(held(1));
    const read = async (replace = false) =>
      stm(client, async (tx) => {
        if (replace) await next.in(tx).put(booked(1));
        return next.in(tx).range(roomA);
      });
    await expect(read()).rejects.toMatchObject({ reason: "undecodable" });
    await next.indexed();
    await expect(read()).rejects.toMatchObject({ reason: "undecodable" });
    expect([(await read(true)).value, (await read()).value]).toEqual([[booked(1)], [booked(1)]]);
  });

  it("stops retrying beside a busy replica without the index, and says why", async () => {
    const server = await startEtcd({ inMemory: true, listenClientUrls: [], listenPeerUrls: [] });
    onTestFinished(() => server.close());
    await server.ready;
    let runs = 0;
    const clock = { ...portableClock, monotonicMs: () => portableClock.monotonicMs() + runs * 2000 };
    const client = localClient({ members: [{ name: "a", services: () => server.services }], clock });
    onTestFinished(() => client.close());
    const [old, next] = [withoutIndex(server.client), open(client, wide)];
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
    await expect(starving).rejects.toMatchObject({ reason: "index-not-ready", message: expect.stringContaining("without the index") });
    expect([runs > 7, await next.get(0)]).toEqual([true, undefined]);
  });
});

it("deleteAll keeps a record that a newer schema has moved out of the selection meanwhile", { timeout: 60_000 }, async () => {
  const client = await started();
  const [old, next] = [open(client, narrow), open(client, wide)];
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
  expect(await deleting).toMatchObject({ count: 298, skipped: 1, undecodable: [{ id: 299 }] });
  expect((await next.page()).records).toEqual([held(298, "b"), held(299, "b")]);
});
