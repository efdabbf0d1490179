/**
 * The load of each replica and of the network client. It passes no option for timeouts or retries,
 * and repeats no call. A watch that fails ends the process.
 */
import { randomInt } from "node:crypto";
import { createInterface } from "node:readline";
import { DuplicateError } from "../../../src/client/concurrency/index.ts";
import { type EtcdClient, EtcdError, mayHaveHappened, op, type Watcher } from "../../../src/client/index.ts";
import { sleep } from "../../support/waiting.ts";
import { counterOf, DONE, LIMITED, queueOf, usersOf, WATCHED } from "./data.ts";
import { type Call, Journal } from "./journal.ts";

const CALL_PAUSE_MS = 100;
/** Long enough for a stop or a kill to find a running job. */
const JOB_MS = 80;
const USERS_PER_PROCESS = 3;
/** Few, so that the processes compete for them. */
const EMAILS = 32;
const TEAMS = 3;

/** The process's arguments name its journal. The lines "resume" and "pause" on stdin control it. */
export function startWorkload(client: EtcdClient): { close(): Promise<void> } {
  const [directory = "", name = ""] = process.argv.slice(2);
  const journal = new Journal(directory, name);
  const watches = WATCHED.map((prefix) => {
    const watch = client.watch(prefix, { prefix: true });
    void recordEvents(journal, prefix, watch);
    return watch;
  });
  const [queue, counter, users] = [queueOf(client), counterOf(client), usersOf(client)];
  const worker = queue.work(async ({ value, finish }) => {
    journal.add({ type: "attempt", id: value });
    await sleep(JOB_MS);
    await finish(op.put(DONE + value, name));
  });

  const writeUser = (id: string): Promise<void> => {
    const user = { id: `${name}-${randomInt(USERS_PER_PROCESS)}`, isDeleted: randomInt(4) === 0 };
    const record = { id: user.id, email: `email-${randomInt(EMAILS)}`, team: `team-${randomInt(TEAMS)}`, call: id };
    return recordCall(
      journal,
      { kind: "user", id, user },
      async () => void (await (user.isDeleted ? users.delete(user.id) : users.put(record))),
    );
  };
  const callers: readonly ((id: string) => Promise<void>)[] = [
    (id) => recordCall(journal, { kind: "put", id }, async () => (await client.put(`busy/${id}`, "")).revision),
    (id) => recordCall(journal, { kind: "job", id }, async () => void (await queue.add(id))),
    (id) => recordCall(journal, { kind: "add", id }, () => counter.add(1)),
    writeUser,
    (id) => recordCall(journal, { kind: "runaway", id }, async () => (await client.put(LIMITED + id, "")).revision),
  ];

  let count = 0;
  let isPaused = true;
  let loops: Promise<void>[] = [];
  const resume = (): void => {
    isPaused = false;
    loops = callers.map(async (call) => {
      for (; !isPaused; await sleep(CALL_PAUSE_MS)) await call(`${name}-${++count}`);
    });
  };
  const pause = async (): Promise<void> => {
    isPaused = true;
    await Promise.all(loops);
    journal.add({ type: "paused" });
  };
  createInterface({ input: process.stdin }).on("line", (line) => (line === "resume" ? resume() : void pause()));
  return {
    async close() {
      process.stdin.destroy();
      await pause();
      await worker.close();
      for (const watch of watches) watch.close();
    },
  };
}

async function recordEvents(journal: Journal, prefix: string, watch: Watcher): Promise<void> {
  journal.add({ type: "watching", prefix, revision: await watch.ready });
  for await (const { events } of watch) for (const { key, revision } of events) journal.add({ type: "event", prefix, key, revision });
}

async function recordCall(journal: Journal, call: Omit<Call, "outcome">, send: () => Promise<number | undefined>): Promise<void> {
  journal.add({ type: "call", ...call, outcome: "uncertain" });
  try {
    journal.add({ type: "call", ...call, outcome: "acknowledged", result: await send() });
  } catch (error) {
    if (error instanceof DuplicateError) return journal.add({ type: "call", ...call, outcome: "duplicate" });
    if (!EtcdError.is(error)) throw error;
    if (call.kind === "runaway" && error.reason === "prefix-limit") return journal.add({ type: "call", ...call, outcome: "full" });
    journal.add({ type: "call", ...call, outcome: mayHaveHappened(error) ? "uncertain" : "rejected", error: String(error) });
  }
}
