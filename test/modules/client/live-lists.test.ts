/** Many live lists of one collection, and records that their schema rejects. */
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { z } from "zod";
import { EtcdClient } from "../../../src/client/client.ts";
import { Collection, type RecordBatch } from "../../../src/client/concurrency/index.ts";
import { op } from "../../../src/client/index.ts";
import type { Watcher } from "../../../src/client/watches/watch.ts";
import { eventually } from "../../support/waiting.ts";
import { started } from "./collection-setup.ts";

const Booking = z.object({ id: z.string(), room: z.string(), status: z.string() });
type Booking = z.infer<typeof Booking>;
const booking = (id: string, room: string, status = "open"): Booking => ({ id, room, status });
const open = (client: EtcdClient, schema: z.ZodType<Booking> = Booking) =>
  new Collection(client, "bookings", { schema, id: ({ id }) => id, indexes: { room: { key: "room" } } });
const inRoom = (room: string) => ({ index: "room", parts: [room] }) as const;

/** Reads up to the record with the ID "last". */
async function take(list: AsyncIterable<RecordBatch<Booking>>): Promise<string[]> {
  const seen: string[] = [];
  for await (const { changes, undecodable } of list) {
    seen.push(...changes.map(({ type, id }) => `${type} ${id}`), ...undecodable.map(({ type, id }) => `undecodable ${type} ${id}`));
    if (seen.includes("enter last")) break;
  }
  return seen;
}

/** Returns a function that counts the watches that have been started since, and not closed. */
function countWatches(): () => number {
  const running = new Set<Watcher<unknown, unknown>>();
  const { watch } = EtcdClient.prototype;
  const spy = vi.spyOn(EtcdClient.prototype, "watch").mockImplementation(function (this: EtcdClient, ...given) {
    const watcher: Watcher<unknown, unknown> = watch.apply(this, given);
    const close = watcher.close.bind(watcher);
    running.add(watcher);
    return Object.assign(watcher, { close: () => void (running.delete(watcher) && close()) });
  });
  onTestFinished(() => spy.mockRestore());
  return () => running.size;
}

describe("a record that the schema rejects", { timeout: 60_000 }, () => {
  it("is reported in order, and only by the lists that select it", async () => {
    const client = await started();
    const [old, next] = [open(client, Booking.extend({ status: z.literal("open") })), open(client)];
    await next.put(booking("a", "attic"));
    const fromRevision = (await client.revision()) + 1;
    for (const status of ["paid", "refunded", "open", "paid"]) await next.put(booking("a", "attic", status));
    await next.put(booking("a", "loft", "paid"));
    await next.put(booking("a", "attic"));
    await next.put(booking("b", "attic", "paid"));
    await next.delete("b");
    for (const room of ["attic", "loft", "cellar"]) await next.put(booking("last", room));
    const seen = async (room: string): Promise<string[]> => (await take(old.watch({ ...inRoom(room), fromRevision }))).slice(0, 11);
    expect(await seen("attic")).toEqual([
      ...["leave a", "undecodable enter a", "undecodable change a", "enter a"],
      ...["leave a", "undecodable enter a", "undecodable leave a", "enter a"],
      ...["undecodable enter b", "undecodable leave b", "enter last"],
    ]);
    expect((await seen("loft")).slice(0, 3)).toEqual(["undecodable enter a", "undecodable leave a", "enter last"]);
    expect((await seen("cellar"))[0]).toBe("enter last");
    await using list = old.watch({ fromRevision });
    expect((await list.next()).value).toMatchObject({
      revision: fromRevision,
      undecodable: [{ key: "bookings/records/a", revision: fromRevision, error: { reason: "undecodable" } }],
    });
  });
});

describe("many live lists", { timeout: 60_000 }, () => {
  it("share one watch, and decode only the records that they select", async () => {
    const client = await started();
    const [writer, running] = [open(client), countWatches()];
    let decoded = 0;
    const reader = open(
      client,
      Booking.refine(() => ++decoded),
    );
    const lists = [];
    for (let room = 0; room < 20; room++) {
      lists.push(reader.watch({ ...inRoom(`room ${room}`), fromRevision: room % 2 === 0 ? 1 : undefined }));
      await writer.put(booking(`b${room}`, "attic"));
    }
    await writer.put(booking("last", "room 7"));
    await eventually("one watch is left", () => running() === 1);
    expect(await take(lists[7] as (typeof lists)[0])).toEqual(["enter last"]);
    expect(decoded).toBe(1);
    for (const list of lists) list.close();
    expect(running()).toBe(0);
  });

  it("each get every write once, whenever they start and whichever others end", async () => {
    const bookings = open(await started());
    const ids = [...Array.from({ length: 40 }, (_, at) => `b${at}`), "last"];
    const results: Promise<string[]>[] = [];
    for (const [at, id] of ids.entries()) {
      results.push(take(bookings.watch({ ...inRoom("attic"), fromRevision: at % 2 === 0 ? 1 : undefined })));
      const aborting = new AbortController();
      const other = take(bookings.watch({ ...inRoom("attic"), signal: aborting.signal }));
      await bookings.put(booking(id, at % 4 === 3 ? "loft" : "attic"));
      aborting.abort();
      if (id === "last") await Promise.allSettled([other]);
      else await expect(other).rejects.toMatchObject({ reason: "canceled" });
    }
    const from = (first: number): string[] => ids.filter((_, at) => at >= first && at % 4 !== 3).map((id) => `enter ${id}`);
    expect(await Promise.all(results)).toEqual(ids.map((_, at) => from(at % 2 === 0 ? 0 : at)));
  });

  it("do not wait for one that lags, which stops reading and then misses nothing", async () => {
    const client = await started();
    const [bookings, running] = [open(client), countWatches()];
    const [slow, fast] = [bookings.watch(inRoom("attic")), take(bookings.watch(inRoom("attic")))];
    const ids = [...Array.from({ length: 10_500 }, (_, at) => `b${at}`), "last"];
    for (let at = 0; at < ids.length; at += 100) {
      const puts = ids.slice(at, at + 100).map((id) => op.put(bookings.prefix + id, JSON.stringify(booking(id, "attic"))));
      await client
        .txn()
        .do(...puts)
        .commit();
    }
    const expected = ids.map((id) => `enter ${id}`);
    expect(await fast).toEqual(expected);
    expect(running()).toBe(0);
    expect(await take(slow)).toEqual(expected);
  });

  it("are not ended by one whose revision is compacted, but by their client", async () => {
    const client = await started();
    const bookings = open(client);
    await bookings.put(booking("a", "attic"));
    await client.compact((await client.put("other", "")).revision, { physical: true });
    const [healthy, idle] = [take(bookings.watch(inRoom("attic"))), take(bookings.watch(inRoom("loft")))];
    await expect(take(bookings.watch({ ...inRoom("attic"), fromRevision: 1 }))).rejects.toMatchObject({ name: "CompactedError" });
    await bookings.put(booking("last", "attic"));
    expect(await healthy).toEqual(["enter last"]);
    client.close();
    expect(await idle).toEqual([]);
  });

  it("report the writes of other selections as progress, if asked", async () => {
    const client = await started();
    const bookings = open(client);
    await using list = bookings.watch({ ...inRoom("attic"), progress: true });
    const { revision } = await client.put(`${bookings.prefix}a`, JSON.stringify(booking("a", "loft")));
    expect((await list.next()).value).toEqual({ changes: [], undecodable: [], revision });
  });
});
