/**
 * Watchers through the proxy beside watchers of the member itself: whatever they ask for, whenever
 * they come, and whatever happens on the way, both get the same.
 */
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import * as api from "../../../src/api/index.ts";
import { utf8Bytes } from "../../../src/base/bytes/bytes.ts";
import { type Random, seededRandom } from "../../../src/base/random.ts";
import type { Services } from "../../../src/server/index.ts";
import { useTestEtcd } from "../../../src/testing/index.ts";
import { TcpProxy } from "../../support/tcp-proxy.ts";
import { eventually } from "../../support/waiting.ts";
import { proxyTo } from "./support.ts";

const KEYS = ["a", "b", "b/1", "b/2", "c"];
const SEEDS = [1, 2, 3, 4, 5, 6];

/** Reads one stream of watches, in its own time. */
class Reader {
  readonly events = new Map<bigint, string[]>();
  /** Why nothing comes any more. */
  ended: unknown;
  readonly #session: ReturnType<Services["watch"]["watch"]>;
  readonly #dawdles: () => boolean;

  constructor(service: Services["watch"], dawdles: () => boolean) {
    this.#session = service.watch({});
    this.#dawdles = dawdles;
    this.#read().catch((error: unknown) => {
      this.ended = error;
    });
  }

  create(request: api.WatchCreateRequest): void {
    this.events.set(request.watchId, []);
    this.#session.send(api.WatchRequest.create({ createRequest: request }));
  }

  close(): void {
    this.#session.close();
  }

  async #read(): Promise<void> {
    for (;;) {
      if (this.#dawdles()) await new Promise((resolve) => setTimeout(resolve, 5));
      const responses = await this.#session.next(1);
      if (responses === undefined) return;
      for (const { watchId, created, canceled, compactRevision, events } of responses) {
        const list = this.events.get(watchId);
        if (created || canceled) list?.push(`created ${created}, canceled ${canceled}, compacted ${compactRevision > 0}`);
        for (const event of events) list?.push(Buffer.from(api.Event.encode(event)).toString("hex"));
      }
    }
  }
}

function randomWatch(random: Random, id: number, revision: number): api.WatchCreateRequest {
  const key = utf8Bytes(KEYS[random.below(KEYS.length)] as string);
  const ends = [new Uint8Array(0), Uint8Array.of(0), utf8Bytes("c"), utf8Bytes("d")];
  return api.WatchCreateRequest.create({
    key,
    rangeEnd: ends[random.below(ends.length)] as Uint8Array,
    // In the past mostly; never "now", which is not the same moment for both.
    startRevision: Math.max(1, revision + 3 - random.below(40)),
    prevKv: random.chance({ of: 1, outOf: 2 }),
    filters: [[], [api.FilterType.NOPUT], [api.FilterType.NODELETE]][random.below(3)] as number[],
    watchId: BigInt(id),
  });
}

describe("watchers through the proxy", () => {
  const etcd = useTestEtcd({ before: beforeAll, after: afterAll }, { listen: true });

  it.each(SEEDS)("get what watchers of the member get (seed %i)", async (seed) => {
    const random = seededRandom(seed);
    const { client, server } = etcd();
    await using way = await TcpProxy.to(etcd().endpoints[0] as string);
    await using proxy = await proxyTo([way.url], { watchStreamBytesMax: seed % 2 === 0 ? 500 : 8000 });
    const direct = new Reader(server.services.watch, () => false);
    const readers = [0, 1, 2].map((slowness) => new Reader(proxy.proxy.services.watch, () => random.chance({ of: slowness, outOf: 4 })));
    let revision = (await client.put("a", "first")).revision;
    const owners = new Map<bigint, Reader>();
    for (let step = 1; step <= 150; step += 1) {
      const key = KEYS[random.below(KEYS.length)] as string;
      if (random.chance({ of: 1, outOf: 4 })) await client.delete(key);
      else revision = (await client.put(key, `${step}`.padEnd(random.below(100), "x"))).revision;
      if (random.chance({ of: 1, outOf: 4 })) {
        const request = randomWatch(random, step, revision);
        const reader = readers[random.below(readers.length)] as Reader;
        direct.create(request);
        reader.create(request);
        owners.set(request.watchId, reader);
      }
      if (random.chance({ of: 1, outOf: 50 })) way.cut();
    }
    for (const [id, reader] of owners) {
      const same = (): boolean => reader.events.get(id)?.join() === direct.events.get(id)?.join();
      // If it never comes to that, the difference is shown.
      await eventually("both have everything", same, 20_000).catch(() => expect(reader.events.get(id)).toEqual(direct.events.get(id)));
      expect(reader.ended ?? direct.ended).toBeUndefined();
    }
    for (const reader of [direct, ...readers]) reader.close();
  });
});
