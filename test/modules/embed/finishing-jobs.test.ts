/** A closing replica keeps its vote for the jobs that a peer is finishing. */
import { expect, it } from "vitest";
import { WorkQueue } from "../../../src/client/concurrency/index.ts";
import type { JoinConfig, Replica } from "../../../src/index.ts";
import { eventually } from "../../support/waiting.ts";
import { type LoggedLine, recordingLogger } from "../tls/support.ts";
import { Deployment, LONG } from "./deployment.ts";

/** Replicas with lasting disks. The first one runs a job until `finish` is called. */
async function withJob(count: number, stage: "handler" | "onGiveUp" = "handler") {
  const deployment = await Deployment.create();
  const peers = Array.from({ length: count }, (_, at) => at);
  const lines: LoggedLine[] = [];
  const config: JoinConfig = { ephemeral: false, logger: recordingLogger(lines) };
  const [busy, ...idle] = (await Promise.all(peers.map((at) => deployment.start(at, peers, config)))) as [Replica, ...Replica[]];
  await deployment.untilVoters(busy, peers);
  const [begun, finished] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const run = (): Promise<void> => {
    begun.resolve();
    return finished.promise;
  };
  const queue = new WorkQueue(busy.client, "mail", { attempts: 1, onError: () => undefined, onGiveUp: run });
  const worker = queue.work(stage === "handler" ? run : () => Promise.reject(new Error("declined")));
  await queue.add("one");
  await begun.promise;
  const hasHeld = (): boolean => lines.some(({ message }) => message.includes("jobs are running"));
  return {
    busy,
    idle,
    worker,
    hasHeld,
    finish: finished.resolve,
    restart: () => Promise.all(peers.map((at) => deployment.start(at, peers, config))),
  };
}

it.each([
  ["handler", "jobs/"],
  ["onGiveUp", "given-up/"],
] as const)("a call of %s that ends while all replicas stop is acknowledged", LONG, async (stage, folder) => {
  const { busy, idle, worker, hasHeld, finish, restart } = await withJob(3, stage);
  const closing = [worker.close({ graceMs: 60_000 }).then(() => busy.close()), ...idle.map((replica) => replica.close())];
  await eventually(() => hasHeld() || idle.every(({ status }) => status === "closed"));
  finish();
  await Promise.all(closing);
  const [again] = (await restart()) as [Replica];
  expect(await again.client.count(`holdfast/queues/mail/${folder}`, { prefix: true })).toBe(0);
});

it.each([2, 3])("a running job does not delay the restart of one of %i replicas", LONG, async (count) => {
  const { idle, hasHeld, finish } = await withJob(count);
  await idle[0]?.close();
  finish();
  expect(hasHeld()).toBe(false);
});

it("an idle worker does not delay a full stop", LONG, async () => {
  const { busy, idle, hasHeld, finish } = await withJob(3);
  finish();
  await eventually(async () => (await busy.client.count("holdfast/queues/mail/jobs/", { prefix: true })) === 0);
  await Promise.all(idle.map((replica) => replica.close()));
  expect(hasHeld()).toBe(false);
});
