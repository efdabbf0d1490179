/** Data directories of `joinCluster`, with an application's unfinished work. */
import type * as Concurrency from "../../../src/client/concurrency/index.ts";
import type * as Holdfast from "../../../src/index.ts";
import { eventually } from "../../support/waiting.ts";
import { observe } from "../observe.ts";
import { type PackedFiles, packFiles } from "../packed-files.ts";
import { clockAt, FOUNDERS, HOUR_MS, HOURLY, LEFT, LOGINS, replicaConfig } from "../replica-config.ts";
import type { DataHolds } from "../samples.ts";
import type { Released } from "./released.ts";
import { withoutPaths } from "./without-paths.ts";

export function makeReplicas(released: Released, directory: string): Promise<[PackedFiles, DataHolds]> {
  const configs = FOUNDERS.map((replica) => replicaConfig(directory, replica));
  return record(released, directory, configs, replicaConfig(directory, LEFT));
}

export function makeSingleMachine(released: Released, dataDir: string): Promise<[PackedFiles, DataHolds]> {
  return record(released, dataDir, [{ dataDir }]);
}

async function record(
  released: Released,
  directory: string,
  configs: readonly Holdfast.JoinConfig[],
  leaving?: Holdfast.JoinConfig,
): Promise<[PackedFiles, DataHolds]> {
  const { joinCluster } = await released.built<typeof Holdfast>("index");
  let hour = 0.5;
  const clock = clockAt(() => hour);
  const replicas = await Promise.all(configs.map((config) => joinCluster({ ...config, clock })));
  await runApplication(released, (replicas[0] as Holdfast.Replica).client, () => {
    hour += 1;
  });
  if (leaving !== undefined && !(await (await joinCluster({ ...leaving, clock })).leave())) throw new Error("the replica did not leave");
  await Promise.all(replicas.map((replica) => replica.close()));
  const packed = packFiles(directory);

  const again = await Promise.all(configs.map((config) => joinCluster({ listenClientUrls: ["http://127.0.0.1:0"], ...config, clock })));
  const data = await observe(again[0]?.clientUrls[0] as string);
  await Promise.all(again.map((replica) => replica.close()));
  return [packed, { data }];
}

/** Starts at 00:30 and ends at 01:30. */
async function runApplication(released: Released, client: Holdfast.EtcdClient, skipHour: () => void): Promise<void> {
  const { op } = await released.built<typeof Holdfast>("index");
  const { RateLimiter, schedule, WorkQueue } = await released.built<typeof Concurrency>("client/concurrency/index");
  const report = (run: Concurrency.ScheduledRun): Promise<void> =>
    run.finish(op.put(`reports/${run.scheduledAt.getUTCHours()}`, "released"));
  const defined = schedule(client, "report", "0 * * * *", report, HOURLY);
  await eventually("the schedule is stored", async () => (await defined.status()).next);
  await defined.close();
  skipHour();
  const due = schedule(client, "report", "0 * * * *", report, HOURLY);
  await eventually("the run of 01:00 has finished", () => client.get("reports/1"));
  await due.close();

  const failOnce = async (id: string, attempts: number, state: "dead" | "delayed"): Promise<void> => {
    const queue = new WorkQueue(client, "mails", { attempts, backoffMs: HOUR_MS, onError: () => undefined });
    await queue.add(`to ${id}`, { id });
    const worker = queue.work(() => Promise.reject(withoutPaths(new Error("no such mailbox"))));
    await eventually(`the job is ${state}`, async () => (await queue.counts())[state] === 1);
    await worker.close();
  };
  await failOnce("dead", 1, "dead");
  await failOnce("failed", 5, "delayed");
  const mails = new WorkQueue(client, "mails");
  await mails.add("to waiting", { id: "waiting" });
  await mails.add("to delayed", { id: "delayed", delayMs: HOUR_MS });
  await mails.add("to tomorrow", { id: "tomorrow", delayMs: 24 * HOUR_MS });

  await new RateLimiter(client, "logins", LOGINS).consume("jane", 2);
  await client.put("reset-code", "4711", { ttlSeconds: 1_000_000 });
}
