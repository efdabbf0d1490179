/**
 * What a list of neighbours costs a member, by how its keys were written and by what is in its
 * cache.
 */
import { KvService, PutRequest, RangeRequest } from "../../../src/api/index.ts";
import { grpc } from "../../../src/client/grpc/index.ts";
import { keyOf } from "./operations.ts";
import type { BenchOptions } from "./options.ts";
import type { Report } from "./report.ts";
import { QUOTA } from "./scale.ts";
import { Loader, Target } from "./targets.ts";

const PAGE_KEYS = 1000;
const PAGES = 300;
/** A small cache has room for one value in so many. */
const SMALL_CACHE_SHARE = 50;
const HEAD = ["", "first", "again", "beside writes", "MB", "restart ms", "right after it"];

export async function scaleRanges(options: BenchOptions, report: Report): Promise<void> {
  const keys = Math.round(1_000_000 * options.scale);
  const smallCache = ["--range-cache-bytes", String(Math.round((keys * options.valueBytes) / SMALL_CACHE_SHARE))];
  for (const isScattered of [false, true]) {
    const table = report.table(`CPU ms for 1,000 of ${keys} keys, written in ${isScattered ? "no" : "their"} order`, HEAD);
    for (const [n, kind] of options.kinds.entries()) {
      for (const flags of n === 0 ? [[], smallCache] : [[]]) {
        await using target = new Target(kind, 1, options.portBase, [...QUOTA, ...flags]);
        await startFilled(target, keys, options.valueBytes, isScattered);
        table.row([flags === smallCache ? `${kind.name}, hardly any cache` : kind.name, ...(await measure(target, keys))]);
      }
    }
  }
}

async function startFilled(target: Target, keys: number, valueBytes: number, isScattered: boolean): Promise<void> {
  const loader = new Loader();
  try {
    await target.startAll();
    await (isScattered ? loader.scatter(target.urls, keys, valueBytes) : loader.load(target.urls, 0, keys, valueBytes));
  } finally {
    loader.close();
  }
}

async function measure(target: Target, keys: number): Promise<number[]> {
  const running = [await pageCostMs(target, keys), await pageCostMs(target, keys), await pageCostMs(target, keys, { writes: true })];
  const megabytes = Math.round(target.residentBytes() / 1e6);
  await target.stopAll();
  const restarting = performance.now();
  await target.startAll();
  return [...running, megabytes, Math.round(performance.now() - restarting), await pageCostMs(target, keys)];
}

/** Processor time of the server for a range of neighbours, at places all over the store. */
async function pageCostMs(target: Target, keys: number, { writes = false } = {}): Promise<number> {
  const channel = grpc().connect(target.first.spec.clientUrl);
  const pages = Math.floor(keys / PAGE_KEYS);
  const before = target.processorMs();
  try {
    for (let n = 0; n < PAGES; n += 1) {
      const first = ((n * 7919) % pages) * PAGE_KEYS;
      const key = keyOf(first);
      if (writes) await channel.unary(KvService.put, PutRequest.create({ key: keyOf(first + n), value: key }), {});
      const { kvs } = await channel.unary(KvService.range, RangeRequest.create({ key, rangeEnd: keyOf(first + PAGE_KEYS) }), {});
      if (kvs.length !== PAGE_KEYS) throw new Error(`a range has ${kvs.length} keys`);
    }
    return (target.processorMs() - before) / PAGES;
  } finally {
    channel.close();
  }
}
