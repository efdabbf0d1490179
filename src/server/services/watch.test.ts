import { expect, test } from "vitest";
import { HubHarness } from "../../../test/support/watch-harness.ts";
import { ResponseHeader, WatchCreateRequest, WatchRequest } from "../../api/index.ts";
import { rpcError } from "../../api/rpc-errors.ts";
import { utf8Bytes } from "../../base/bytes/bytes.ts";
import type { WatchSession } from "../calls/services.contract.ts";
import { createWatchService, type WatchCore } from "./watch.ts";

/** A session with a watcher on everything, which has been told so. */
async function watching(): Promise<{ harness: HubHarness; session: WatchSession; stop: () => void }> {
  const harness = new HubHarness();
  const core = {
    config: { watchProgressNotifyMs: 600_000, electionMs: 1000 },
    hub: harness.hub,
    access: { enabled: false, subscriptions: new Set() },
    admit: () => undefined,
    serializable: () => undefined,
    header: (revision: number) => ResponseHeader.create({ memberId: 7n, revision }),
  } as unknown as WatchCore;
  const service = createWatchService(core, () => 0);
  const session = service.watch({});
  session.send(WatchRequest.create({ createRequest: WatchCreateRequest.create({ key: utf8Bytes("a"), rangeEnd: Uint8Array.of(0) }) }));
  expect(await session.next()).toMatchObject([{ created: true, header: { memberId: 7n, revision: 1 } }]);
  return { harness, session, stop: () => service.stop(rpcError("server-stopped")) };
}

test("events applied in one batch reach a waiting reader as one response", async () => {
  const { harness, session } = await watching();
  const next = session.next();
  for (const key of ["a", "b", "c"]) harness.put(key);
  const responses = await next;
  expect(responses).toMatchObject([{ header: { memberId: 7n, revision: 4 } }]);
  expect(responses?.[0]?.events.length).toBe(3);
});

test("the end of a watch stream reaches both a waiting reader and a later one", async () => {
  const closed = await watching();
  const waits = closed.session.next();
  closed.session.close();
  expect(await waits).toBeUndefined();
  expect(await closed.session.next()).toBeUndefined();

  const stopped = await watching();
  const fails = stopped.session.next();
  stopped.stop();
  await expect(fails).rejects.toMatchObject({ reason: "server-stopped" });
  await expect(stopped.session.next()).rejects.toMatchObject({ reason: "server-stopped" });
});
