/** The usage of prefixes on real members. */
import { expect, it } from "vitest";
import * as api from "../../../src/api/index.ts";
import { seededRandom } from "../../../src/base/random.ts";
import { op } from "../../../src/client/index.ts";
import { seeds } from "../../support/amounts.ts";
import { plain, startCluster, text } from "../../support/cluster.ts";
import { UsageModel } from "../../support/usage-model.ts";
import { eventually } from "../../support/waiting.ts";

const KB = "x".repeat(1000);

it.for(seeds(10))("members agree with a model through expiries, snapshots and restarts: seed %i", { timeout: 120_000 }, async (seed) => {
  const random = seededRandom(seed);
  await using cluster = await startCluster(["a", "b", "c"], {
    snapshotCount: 20,
    snapshotCatchupEntries: 5,
    electionTimeout: 1000,
    heartbeatInterval: 100,
  });
  const leader = await cluster.leader();
  const { client } = leader;
  const follower = cluster.names.find((name) => name !== leader.name) as string;
  const model = new UsageModel();
  const session = leader.services.watch.watch({});
  session.send(
    api.WatchRequest.create({ createRequest: api.WatchCreateRequest.create({ key: text("\0"), rangeEnd: text("\0"), startRevision: 1 }) }),
  );
  let modelled = 1;
  const follow = async (): Promise<void> => {
    for (const revision = await client.revision(); modelled < revision;)
      for (const { kv } of (await session.next())?.flatMap(({ events }) => events) ?? []) {
        model.add(kv as api.KeyValue);
        modelled = kv?.modRevision ?? 0;
      }
  };
  await client.maintenance.setLimit("a/", { bytes: 1e9 });
  await client.maintenance.setLimit("a/1", { keys: 1e9 });
  const anyKey = (): string => `${"ab"[random.below(2)]}/${random.below(30)}`;
  for (const away of [5, 150]) {
    await cluster.stop(follower);
    await client.put("a/expires", KB, { ttlSeconds: 1 });
    for (let n = 0; n < away; n += 1)
      await client
        .txn()
        .do(op.delete(`b/${random.below(30)}`), op.put(`a/${random.below(30)}`, KB.slice(random.below(1000))))
        .commit();
    await eventually("the key has expired", async () => (await client.get("a/expires")) === undefined);
    await follow();
    const compacted = modelled - random.below(5);
    await client.compact(compacted, { physical: true });
    model.compact(compacted);
    await (await cluster.start(follower)).ready;
    for (let n = 0; n < 10; n += 1) await client.put(anyKey(), KB);
    await follow();
    for (const member of cluster.members.values()) {
      const measured = (): Promise<api.UsageResponse> => member.services.diagnostics.usage(api.UsageRequest.create(), {});
      await measured();
      await eventually(
        "its meters are settled",
        () => member.server.prefixLimits.length === 2 && member.server.state.store.meters.isSettled,
      );
      const { total, folders, limits } = await measured();
      for (const usage of [total as api.Usage, ...folders, ...limits]) expect(usage).toMatchObject(model.ofPrefix(plain(usage.key)));
    }
  }
  session.close();
  await client.maintenance.setLimit("a/", { keys: 1 });
  await cluster.stop(follower);
  const restarted = await cluster.start(follower);
  await restarted.ready;
  await expect(restarted.client.put("a/new", "")).rejects.toMatchObject({ reason: "prefix-limit" });
});
