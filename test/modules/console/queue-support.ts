/** Members, users and jobs for the tests of the console's queues. */

import { type EtcdClient, op } from "../../../src/client/index.ts";
import type { DeadRecord } from "../../../src/client/jobs/job-record.ts";
import { QueueLayout } from "../../../src/client/jobs/layout.ts";
import { type EtcdServer, startEtcd } from "../../../src/index.ts";

const JOBS_PER_TXN = 60;

export async function memberWithConsole(mode: "on" | "read-only" = "on"): Promise<EtcdServer> {
  const member = await startEtcd({
    inMemory: true,
    listenClientUrls: "http://127.0.0.1:0",
    listenPeerUrls: [],
    console: mode,
    bcryptCost: 4,
  });
  await member.ready;
  return member;
}

/** Adds a user with the password "pw", and a role of the same name. */
export async function addUser({ auth }: EtcdClient, name: string, type?: "READ" | "READWRITE", prefix = ""): Promise<void> {
  await auth.addUser(name, "pw");
  await auth.addRole(name);
  await auth.grantRole(name, name);
  if (type !== undefined) await auth.grantPermission(name, { type, key: prefix, prefix: true });
}

/** Writes the dead jobs `job-000000` and so on, much faster than a worker could fail them. */
export async function addDeadJobs(
  client: EtcdClient,
  queue: string,
  count: number,
  errorOf = (_at: number): string => "Error: connect ECONNREFUSED",
): Promise<void> {
  const { jobs, dead } = new QueueLayout(`holdfast/queues/${queue}/`);
  for (let first = 0; first < count; first += JOBS_PER_TXN) {
    const txn = Array.from({ length: Math.min(JOBS_PER_TXN, count - first) }, (_, offset) => first + offset).flatMap((at) => {
      const id = `job-${String(at).padStart(6, "0")}`;
      const record: DeadRecord = { attempt: 3, failures: 3, error: errorOf(at), failedAt: Date.now() };
      return [op.put(jobs + id, JSON.stringify({ order: at, to: `user${at}@example.com` })), op.put(dead + id, JSON.stringify(record))];
    });
    await client
      .txn()
      .do(...txn)
      .commit();
  }
}
