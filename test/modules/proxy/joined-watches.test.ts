/**
 * Watches of one range that catch up at their own pace and then share one at the cluster, whoever
 * of them reads slowly. The cluster is a script here: it tells whom what, and when.
 */
import { expect, it } from "vitest";
import * as api from "../../../src/api/index.ts";
import { utf8Bytes } from "../../../src/base/bytes/bytes.ts";
import { systemClock } from "../../../src/base/system/clock.ts";
import type { WatchRequestOptions, WatchSink } from "../../../src/client/watches/watch-hub.ts";
import { Namespace } from "../../../src/proxy/namespace.ts";
import { createWatchProxy } from "../../../src/proxy/watch/service.ts";

interface Opened {
  readonly start: number;
  readonly sink: WatchSink;
  closed: boolean;
}

class ScriptedCluster {
  readonly clock = systemClock();
  readonly opened: Opened[] = [];

  watches() {
    return {
      open: ({ startRevision }: WatchRequestOptions, sink: WatchSink) => {
        const one: Opened = { start: startRevision, sink, closed: false };
        this.opened.push(one);
        const nothing = (): void => undefined;
        const close = (): void => {
          one.closed = true;
        };
        return { position: startRevision, advance: nothing, pause: nothing, resume: nothing, requestProgress: () => true, close };
      },
    };
  }

  async call(): Promise<never> {
    return { header: api.ResponseHeader.create({ revision: 10 }) } as never;
  }

  /** An event of revision `revision`, told when the store was at `present`. */
  tell({ closed, sink }: Opened, revision: number, present: number): void {
    const kv = api.KeyValue.create({
      key: utf8Bytes("a"),
      value: new Uint8Array(400),
      modRevision: revision,
      createRevision: revision,
      version: 1,
    });
    if (!closed) sink.onEvents([api.Event.create({ type: api.EventType.PUT, kv })], revision, present);
  }
}

function proxyOf(cluster: ScriptedCluster, limits: { streamBytesMax?: number } = {}) {
  const reads = { header: api.ResponseHeader.create({ revision: 10 }), saw: () => undefined, sawRevision: () => undefined };
  const { service, close } = createWatchProxy({
    ...{ upstream: cluster, namespace: new Namespace(new Uint8Array(0)), reads, onShared: () => undefined },
    ...limits,
  });
  const watch = async (startRevision: number) => {
    const session = service.watch({});
    session.send(api.WatchRequest.create({ createRequest: api.WatchCreateRequest.create({ key: utf8Bytes("a"), startRevision }) }));
    expect((await session.next())?.[0]?.created).toBe(true);
    return session;
  };
  return { watch, close: () => close(api.rpcError("server-stopped")) };
}

it("detaching a slow watcher does not detach watchers that have caught up meanwhile", async () => {
  const cluster = new ScriptedCluster();
  const { watch, close } = proxyOf(cluster, { streamBytesMax: 700 });
  await watch(5);
  const quick = await watch(7);
  const [first, second] = cluster.opened as [Opened, Opened];
  expect(cluster.opened.map(({ start }) => start)).toEqual([5, 7]);

  // Both are told of all that there is. Only the first hears that this was all, and has no room for
  // it.
  cluster.tell(first, 7, 10);
  cluster.tell(second, 9, 10);
  cluster.tell(first, 9, 9);
  expect((await quick.next())?.flatMap(({ events }) => events.map(({ kv }) => kv?.modRevision))).toEqual([9]);

  for (const one of cluster.opened) cluster.tell(one, 11, 11);
  const next = await Promise.race([quick.next(), new Promise<undefined>((resolve) => setImmediate(() => resolve(undefined)))]);
  expect(next?.flatMap(({ events }) => events.map(({ kv }) => kv?.modRevision))).toEqual([11]);
  close();
});

it("under a light load, responses that arrive together stay separate", async () => {
  const cluster = new ScriptedCluster();
  const { watch, close } = proxyOf(cluster);
  const session = await watch(11);
  for (const revision of [11, 12, 13]) cluster.tell(cluster.opened[0] as Opened, revision, revision);
  expect((await session.next())?.map(({ events }) => events.map(({ kv }) => kv?.modRevision))).toEqual([[11], [12], [13]]);
  close();
});
