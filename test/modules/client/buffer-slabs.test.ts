/** Node cuts short Buffers from shared slabs. An object that keeps such a Buffer keeps its slab. */
import { setImmediate } from "node:timers/promises";
import { describe, expect, it } from "vitest";
import { collectGarbage } from "../../../src/base/system/garbage-collector.ts";
import { grpc } from "../../../src/client/grpc/index.ts";
import { createClient, type EtcdClient, httpJson } from "../../../src/client/index.ts";
import { startTestEtcd } from "../../../src/testing/index.ts";

const COUNT = 20;

/** Uses up the current slab, as the other work of a program would. */
function leaveSlab(): WeakRef<ArrayBufferLike> {
  const { buffer } = Buffer.allocUnsafe(1);
  let current = buffer;
  while (current === buffer) current = Buffer.allocUnsafe(1000).buffer;
  return new WeakRef(buffer);
}

const OPEN: Record<string, (client: EtcdClient, prefix: string) => Promise<unknown>> = {
  async watch(client, prefix) {
    const watch = client.watch(prefix, { prefix: true });
    await watch.ready;
    await client.put(prefix, "value");
    await watch.next();
    return watch;
  },
  async view(client, prefix) {
    const view = client.view(prefix);
    await view.ready;
    return view;
  },
  namespace: async (client, prefix) => client.namespace(prefix),
};

describe.each([
  ["gRPC", grpc],
  ["HTTP/JSON", httpJson],
])("over %s", (_, transport) => {
  it.each(Object.entries(OPEN))("a %s keeps no slab", async (_name, open) => {
    await using etcd = await startTestEtcd({ listen: true });
    await using client = createClient({ endpoints: etcd.endpoints, transport: transport() });
    const kept: { object: unknown; slab: WeakRef<ArrayBufferLike> }[] = [];
    for (let n = 0; n < COUNT; n += 1) kept.push({ object: await open(client, `rooms/${n}/`), slab: leaveSlab() });
    await setImmediate();
    await collectGarbage();
    // The member and the connection may keep a few.
    expect(kept.filter(({ slab }) => slab.deref() !== undefined).length).toBeLessThan(COUNT / 2);
  });
});
