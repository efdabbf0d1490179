/** Autopilot compacts when history fills the limit of a prefix. */
import { expect, it } from "vitest";
import type { EtcdConfig } from "../../../src/config/config.ts";
import { startTestEtcd, type TestEtcd } from "../../../src/testing/index.ts";
import { eventually } from "../../support/waiting.ts";

const KB = "x".repeat(1000);

async function filled(config: EtcdConfig, keyOf: (n: number) => string): Promise<TestEtcd> {
  const etcd = await startTestEtcd({ config: { autopilot: true, ...config } });
  await etcd.client.maintenance.setLimit("a/", { bytes: 20_000 });
  await expect(async () => {
    for (let n = 0; n < 100; n += 1) await etcd.client.put(keyOf(n), KB);
  }).rejects.toMatchObject({ reason: "prefix-limit" });
  return etcd;
}

const compacted = ({ server }: TestEtcd): number => server.server.store.compactRevision;

/** Returns autopilot's last action. */
async function untilCompacted(etcd: TestEtcd, withinMs: number): Promise<unknown> {
  await etcd.advance(withinMs);
  return eventually("autopilot has compacted", async () => (await etcd.server.server.serviceCore.vitals()).autopilot?.actions[0], 10_000);
}

it.each<[EtcdConfig, number]>([
  [{}, 300_000],
  [{ autopilotMinHistory: "20s" }, 20_000],
  [{ autopilotMinHistory: "20s", autoCompactionMode: "revision", autoCompactionRetention: "2" }, 20_000],
])("with %j it keeps %i ms, and then frees the prefix", { timeout: 60_000 }, async (config, keptMs) => {
  await using etcd = await filled(config, () => "a/hot");
  for (let n = 0; n < 5; n += 1) await etcd.client.put("other", "");
  await etcd.advance(0.9 * keptMs);
  expect(compacted(etcd)).toBe(-1);
  expect(await untilCompacted(etcd, 0.3 * keptMs)).toMatchObject({ reason: 'history filled the limit of the prefix "a/"' });
  expect(compacted(etcd)).toBeLessThan(20);
  await etcd.client.put("a/new", KB);
});

it("waits until the tenant has deleted its keys", { timeout: 60_000 }, async () => {
  await using etcd = await filled({ autopilotMinHistory: "2s" }, (n) => `a/${n}`);
  await etcd.advance(10_000);
  expect(compacted(etcd)).toBe(-1);
  await etcd.client.delete("a/", { prefix: true });
  await untilCompacted(etcd, 5000);
  await etcd.client.put("a/new", KB);
});

it.each<EtcdConfig>([{ autoCompactionRetention: "0" }, { autoCompactionRetention: "1h" }, { autopilot: false }])(
  "does not compact with %j",
  { timeout: 60_000 },
  async (config) => {
    await using etcd = await filled({ autopilotMinHistory: "2s", ...config }, () => "a/hot");
    await etcd.advance(10_000);
    expect(compacted(etcd)).toBe(-1);
  },
);
