/** The client's side of revisions with very many events. */
import { afterAll, beforeAll, expect, it } from "vitest";
import { type Event, WatchResponse } from "../../../src/api/index.ts";
import { type EtcdClient, type LocalServices, localClient } from "../../../src/client/index.ts";
import { useTestEtcd } from "../../../src/testing/index.ts";
import { eventually } from "../../support/waiting.ts";

const etcd = useTestEtcd({ before: beforeAll, after: afterAll });

/** A client for which `replace` turns each response with events into others. */
function clientWith(replace: (response: WatchResponse) => WatchResponse[]): EtcdClient {
  const { services } = etcd().server;
  const replacing: LocalServices = {
    ...services,
    watch: {
      watch(context) {
        const session = services.watch.watch(context);
        return {
          send: (request) => session.send(request),
          next: async () => (await session.next())?.flatMap((one) => (one.events.length === 0 ? [one] : replace(one))),
          close: () => session.close(),
        };
      },
    },
  };
  return localClient({ members: [{ name: "m", services: () => replacing }] });
}

it("joins fragments that have more events than a call can have arguments", async () => {
  await using client = clientWith(({ header, watchId, events }) => [
    WatchResponse.create({ header, watchId, fragment: true, events: new Array<Event>(200_000).fill(events[0] as Event) }),
    WatchResponse.create({ header, watchId, events }),
  ]);
  const watch = client.raw().watch("many");
  await watch.ready;
  await client.put("many", "");
  expect((await watch.next()).value?.events.length).toBe(200_001);
});

it("a view reads its keys again if a revision's events do not fit into memory", async () => {
  await using client = clientWith(({ header, watchId }) => [
    WatchResponse.create({ watchId, canceled: true, compactRevision: (header?.revision ?? 0) + 1 }),
  ]);
  await using view = client.view("view/", { prefix: true });
  await view.ready;
  await client.put("view/a", "1");
  await eventually("the view has the key", () => view.size === 1);
});
