/** One replica of a service, which a benchmark controls over IPC. */
import { createRequire } from "node:module";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import type { EtcdConfig, EtcdServer } from "../../../src/index.ts";

type Package = typeof import("../../../src/index.ts");
type Concurrency = typeof import("../../../src/client/concurrency/index.ts");
const dist = process.argv[2] ?? "";
const { startEtcd } = (await import(pathToFileURL(join(dist, "index.js")).href)) as Package;
const { WorkQueue, schedule } = (await import(pathToFileURL(join(dist, "client/concurrency/index.js")).href)) as Concurrency;

interface Queue {
  add(value: string): Promise<unknown>;
  /** The number of jobs that are not acknowledged. */
  unfinished(): Promise<number>;
}

/** The part of BullMQ that is used. It is not a dependency, so it has no types here. */
interface BullMq {
  readonly Queue: new (
    name: string,
    options: object,
  ) => { add(name: string, value: string): Promise<unknown>; getJobCountByTypes(...states: string[]): Promise<number> };
  readonly Worker: new (name: string, handler: (job: { data: string }) => Promise<void>, options: object) => unknown;
}

const PADDING = "x".repeat(90);
let server: EtcdServer;
let queue: Queue;
let handled: string[] = [];
const handle = (value: string): void => void handled.push(value.slice(PADDING.length));

const commands = {
  async startMember(config: EtcdConfig): Promise<void> {
    server = await startEtcd(config);
    await server.ready;
  },

  isLeader: (): boolean => server.isLeader,

  async workHoldfast(concurrency: number): Promise<void> {
    const jobs = new WorkQueue(server.client, "bench");
    await jobs.work(({ value }) => handle(value), { concurrency }).ready;
    queue = { add: (value) => jobs.add(value), unfinished: () => jobs.counts().then((all) => all.waiting + all.delayed + all.active) };
  },

  workBullMq({ directory, port, concurrency }: { directory: string; port: number; concurrency: number }): void {
    const bullMq = createRequire(join(directory, "package.json"))("bullmq") as BullMq;
    const connection = { host: "127.0.0.1", port };
    const jobs = new bullMq.Queue("bench", { connection, defaultJobOptions: { removeOnComplete: true } });
    new bullMq.Worker("bench", async ({ data }) => handle(data), { connection, concurrency });
    queue = { add: (value) => jobs.add("job", value), unfinished: () => jobs.getJobCountByTypes("waiting", "active") };
  },

  /** Adds jobs one at a time in each of `callers` loops, and returns their number. */
  async produce({ name, callers, ms }: { name: string; callers: number; ms: number }): Promise<number> {
    const endMs = performance.now() + ms;
    let added = 0;
    const loop = async (): Promise<void> => {
      while (performance.now() < endMs) await queue.add(`${PADDING}${name}/${added++}`);
    };
    await Promise.all(Array.from({ length: callers }, loop));
    return added;
  },

  unfinished: (): Promise<number> => queue.unfinished(),

  handledCount: (): number => handled.length,

  takeHandled(): string[] {
    const taken = handled;
    handled = [];
    return taken;
  },

  /** Runs a job every second that takes half a second, and reports each start. */
  async schedule(): Promise<void> {
    const handler = async ({ attempt }: { attempt: number }): Promise<void> => {
      process.send?.({ run: { attempt, startedAt: Date.now() } });
      await new Promise((resolve) => setTimeout(resolve, 500));
    };
    await schedule(server.client, "bench", "* * * * * *", handler).ready;
  },
};

export type Commands = typeof commands;

process.on("message", async ({ command, argument }: { command: keyof Commands; argument: never }) => {
  process.send?.({ result: await commands[command](argument) });
});
process.on("disconnect", () => process.exit());
process.send?.({ result: "started" });
