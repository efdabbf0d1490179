/**
 * A member and a real etcd get the same random requests, and every response must be equal. The
 * member is killed on the way, often during a compaction or a merge. SEED and STEPS vary the run.
 */
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { expect, it, onTestFinished } from "vitest";
import * as api from "../../../src/api/index.ts";
import { EtcdError } from "../../../src/base/errors.ts";
import { seededRandom } from "../../../src/base/random.ts";
import { grpc } from "../../../src/client/grpc/index.ts";
import { createClient, type EtcdClient } from "../../../src/client/index.ts";
import { prepareBuild, SERVER } from "../../support/built.ts";
import { freePorts } from "../../support/free-ports.ts";
import { ORACLE_ETCD, ORACLE_MISSING } from "../../support/oracle-etcd.ts";
import { ProcessCluster } from "../../support/process-cluster.ts";
import { etcdKind, holdfastKind, type ServerKind } from "../../support/server-process.ts";
import { sleep } from "../../support/waiting.ts";
import { StorageRequests } from "./storage-requests.ts";

const SEED = Number(process.env.SEED ?? 1);
const STEPS = Number(process.env.STEPS ?? 1600);
const STEPS_PER_KILL = 200;
const { KvService: kv, LeaseService: lease, MaintenanceService: maintenance } = api;

interface Response {
  header?: api.ResponseHeader | undefined;
}

async function started(kind: ServerKind, flags: readonly string[]): Promise<ProcessCluster> {
  const cluster = new ProcessCluster({ kind, portBase: await freePorts(2), flags: ["--max-txn-ops", "2000", ...flags] });
  onTestFinished(() => cluster.close());
  await cluster.startAll();
  return cluster;
}

function clientOf({ urls }: ProcessCluster): EtcdClient {
  const client = createClient({ endpoints: urls, transport: grpc(), timeoutMs: 60_000 });
  onTestFinished(() => client.close());
  return client;
}

/** The response without the member's identity and term, or the reason of the error. */
async function outcomeOf<Q extends object, A extends Response>(
  client: EtcdClient,
  method: api.MethodDescriptor<Q, A>,
  request: Partial<Q>,
): Promise<{ revision: number; body: string }> {
  try {
    const response = await client.call(method, request);
    const bytes = method.response.encode({ ...response, header: undefined });
    return { revision: response.header?.revision ?? 0, body: createHash("sha1").update(bytes).digest("hex") };
  } catch (error) {
    if (!EtcdError.is(error)) throw error;
    return { revision: 0, body: error.reason };
  }
}

it("a member that is killed repeatedly responds as etcd does", { timeout: STEPS * 150 }, async (context) => {
  if (ORACLE_ETCD === undefined) return context.skip(ORACLE_MISSING);
  prepareBuild();
  const member = await started(holdfastKind(SERVER), ["--snapshot-count=50", "--value-cache-bytes=200000", "--range-cache-bytes=200000"]);
  const etcd = clientOf(await started(etcdKind(ORACLE_ETCD), ["--unsafe-no-fsync"]));
  let ours = clientOf(member);
  const random = seededRandom(SEED);
  const requests = new StorageRequests(random);
  let step = 1;

  async function both<Q extends object, A extends Response>(
    method: api.MethodDescriptor<Q, A>,
    request: Partial<Q>,
    forEtcd = request,
  ): Promise<number> {
    const [actual, expected] = await Promise.all([outcomeOf(ours, method, request), outcomeOf(etcd, method, forEtcd)]);
    expect(actual, `seed ${SEED}, step ${step}: ${method.path}`).toEqual(expected);
    requests.revision = Math.max(requests.revision, expected.revision);
    return expected.revision;
  }

  async function killAndCompare(): Promise<void> {
    if (random.below(3) > 0) {
      const revision = requests.pastRevision();
      // etcd's hash depends on the progress of its compaction.
      await both(kv.compact, { revision }, { revision, physical: true });
      requests.compacted = revision;
    }
    if (random.below(2) === 0) void Promise.allSettled([ours.call(maintenance.defragment, {})]);
    await sleep(random.below(100));
    await member.kill(member.first);
    ours.close();
    await member.start(member.first);
    ours = clientOf(member);
    await both(kv.put, { key: Buffer.from("restarted") });
    for (const revision of [0, requests.pastRevision()]) {
      expect(await both(kv.range, { key: Buffer.of(0), rangeEnd: Buffer.of(0), revision })).toBe(requests.revision);
      expect(await both(maintenance.hashKv, { revision })).toBe(requests.revision);
    }
  }

  for (; step <= STEPS; step += 1) {
    const dice = random.below(100);
    if (dice < 45) await both(kv.put, requests.put());
    else if (dice < 65) await both(kv.range, requests.range());
    else if (dice < 70) await both(kv.deleteRange, requests.deleteRange());
    else if (dice < 92) await both(kv.txn, requests.txn());
    else if (dice < 96) await both(kv.txn, requests.bulkPut());
    else if (requests.leases.length > 8) await both(lease.leaseRevoke, { id: requests.leases.shift() as bigint });
    else {
      requests.leases.push(BigInt(step));
      await both(lease.leaseGrant, { id: BigInt(step), ttl: 86_400 });
    }
    if (step % STEPS_PER_KILL === 0) await killAndCompare();
  }
  expect(requests.revision).toBeGreaterThan(STEPS / 3);
  // A rebuild from the log would hide a broken store.
  expect(readFileSync(member.first.logFile, "utf8")).not.toMatch(/rebuilding the store|server error|failed to return/);
});
