/** A lone member with something of everything that a store holds. */
import { eventually } from "../../support/waiting.ts";
import { base64, call, login } from "../json-api.ts";
import { type Released, systemClock } from "./released.ts";

/** Leases that do not end while anybody looks. */
const LONG_SECONDS = "1000000000";
/**
 * After five minutes a leader writes down how much is left of its leases. Here so much is gone then
 * that nobody takes it for the time that a test needs.
 */
const CHECKPOINT_MS = 20_000_000;

export async function makeLoneMember(released: Released, dataDir: string): Promise<void> {
  let shiftMs = 0;
  const clock = { ...systemClock, monotonicMs: () => systemClock.monotonicMs() + shiftMs };
  const server = await released.start("lone", dataDir, released.network(), {
    clock,
    featureGates: "LeaseCheckpoint=true,LeaseCheckpointPersist=true",
  });
  await server.ready;
  const url = server.clientUrls[0] as string;
  const ask = (path: string, body: object, token?: string): Promise<Record<string, unknown>> => call(url, path, body, token);

  await fillKeys(ask);
  await ask("/v3/lease/grant", { ID: "71", TTL: LONG_SECONDS });
  await ask("/v3/kv/put", { key: base64("leased/a"), value: base64("1"), lease: "71" });
  await ask("/v3/kv/put", { key: base64("leased/b"), value: base64("2"), lease: "71" });
  // What is left of this one is written down, of the next one not.
  await leaseIsCheckpointed(ask, () => {
    shiftMs += CHECKPOINT_MS;
  });
  await ask("/v3/lease/grant", { ID: "-72", TTL: "100000000" });
  await ask("/v3/lease/grant", { ID: "73", TTL: LONG_SECONDS });
  await ask("/v3/kv/put", { key: base64("leased/gone"), value: base64("3"), lease: "73" });
  await ask("/v3/lease/revoke", { ID: "73" });

  const learner = async (name: string): Promise<string> => {
    const { member } = await ask("/v3/cluster/member/add", { peerURLs: [`http://${name}.test:2380`], isLearner: true });
    return (member as { ID: string }).ID;
  };
  await ask("/v3/cluster/member/remove", { ID: await learner("removed") });
  await ask("/v3/cluster/member/update", { ID: await learner("moved"), peerURLs: ["http://learner.test:2380"] });
  await ask("/v3/maintenance/downgrade", { action: "ENABLE", version: "3.6.0" });
  await ask("/v3/maintenance/downgrade", { action: "CANCEL" });

  await fillUsers(url, ask);
  const token = await login(url, "root", "root-pw");
  await ask("/v3/kv/put", { key: base64("with users"), value: base64("yes") }, token);
  await ask("/v3/maintenance/alarm", { action: "ACTIVATE", alarm: "NOSPACE", memberID: "77" }, token);
  await server.close();
}

type Ask = (path: string, body: object) => Promise<Record<string, unknown>>;

/**
 * Keys with a history: changed, deleted and made again, several in one revision, bytes that are no
 * text, nothing in it, large, compacted in between.
 */
async function fillKeys(ask: Ask): Promise<void> {
  const put = (key: string, value: string): Promise<unknown> => ask("/v3/kv/put", { key: base64(key), value: base64(value) });
  for (let i = 0; i < 40; i += 1) await put(`key/${String(i % 16).padStart(2, "0")}`, `value ${i}`);
  await ask("/v3/kv/deleterange", { key: base64("key/03"), range_end: base64("key/06") });
  await put("key/04", "again");
  const { header } = (await put("before the compaction", "")) as { header: { revision: string } };
  await ask("/v3/kv/compaction", { revision: header.revision, physical: true });
  await put("\u0000odd\u00ff", "\u0000\u0001\u00fe\u00ff");
  await put("large", "0123456789abcdef".repeat(600));
  const requestPut = (key: string): object => ({ requestPut: { key: base64(key), value: base64("by a transaction") } });
  await ask("/v3/kv/txn", {
    success: [
      requestPut("txn/1"),
      requestPut("txn/2"),
      { requestDeleteRange: { key: base64("key/1"), range_end: base64("key/2") } },
      requestPut("txn/3"),
    ],
  });
  await put("key/12", "after the transaction");
  for (let i = 0; i < 20; i += 1) await put(`key/${String(i % 10).padStart(2, "0")}`, `newer ${i}`);
  await ask("/v3/kv/deleterange", { key: base64("txn/2") });
}

async function leaseIsCheckpointed(ask: Ask, advanceClock: () => void): Promise<void> {
  // The entry is the only one that comes by itself.
  const appliedIndex = async (): Promise<number> => Number((await ask("/v3/maintenance/status", {})).raftAppliedIndex);
  const before = await appliedIndex();
  await eventually(
    "a lease is checkpointed",
    async () => {
      if ((await appliedIndex()) > before) return true;
      advanceClock();
      return false;
    },
    20_000,
  );
}

async function fillUsers(url: string, ask: Ask): Promise<void> {
  await ask("/v3/auth/role/add", { name: "root" });
  await ask("/v3/auth/role/add", { name: "reader" });
  await ask("/v3/auth/role/grant", { name: "reader", perm: { permType: "READ", key: base64("key/"), range_end: base64("key0") } });
  await ask("/v3/auth/role/grant", { name: "reader", perm: { permType: "READWRITE", key: base64("own") } });
  await ask("/v3/auth/user/add", { name: "root", password: "root-pw" });
  await ask("/v3/auth/user/add", { name: "ann", password: "ann-pw" });
  await ask("/v3/auth/user/add", { name: "certificate", options: { no_password: true } });
  await ask("/v3/auth/user/grant", { user: "root", role: "root" });
  await ask("/v3/auth/user/grant", { user: "ann", role: "reader" });
  await fillWhatGoes(ask);
  await ask("/v3/auth/enable", {});
  const token = await login(url, "root", "root-pw");
  await call(url, "/v3/auth/disable", {}, token);
  await ask("/v3/auth/enable", {});
}

/** Nothing of it stays but the entries in the log; so do questions. */
async function fillWhatGoes(ask: Ask): Promise<void> {
  await ask("/v3/auth/role/add", { name: "passing" });
  await ask("/v3/auth/role/grant", { name: "passing", perm: { permType: "WRITE", key: base64("a") } });
  await ask("/v3/auth/role/revoke", { role: "passing", key: base64("a") });
  await ask("/v3/auth/user/add", { name: "passing", password: "1" });
  await ask("/v3/auth/user/changepw", { name: "passing", password: "2" });
  await ask("/v3/auth/user/grant", { user: "passing", role: "passing" });
  await ask("/v3/auth/user/get", { name: "passing" });
  await ask("/v3/auth/user/revoke", { name: "passing", role: "passing" });
  await ask("/v3/auth/role/get", { role: "passing" });
  await ask("/v3/auth/role/delete", { role: "passing" });
  await ask("/v3/auth/user/delete", { name: "passing" });
  await ask("/v3/auth/user/list", {});
  await ask("/v3/auth/role/list", {});
  await ask("/v3/auth/status", {});
}
