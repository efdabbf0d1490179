/**
 * A program with a member inside, for the tests of file descriptors. Arguments: a directory, and
 * what to do: `greedy` takes every descriptor that the process may have while the member writes,
 * gives them back, and tells what became of the data; a URL: serves clients, and metrics there,
 * until it is ended.
 */
import { randomBytes } from "node:crypto";
import { closeSync, openSync } from "node:fs";
import type { Clock } from "../../../src/base/clock.ts";
import { EtcdError } from "../../../src/base/errors.ts";
import { systemClock } from "../../../src/base/system/clock.ts";
import { startEtcd } from "../../../src/embed/start-etcd.ts";
import { eventually, sleep } from "../../support/waiting.ts";

const [directory = "", task = ""] = process.argv.slice(2);
const lines: string[] = [];
const at = (level: string) => (fields: object, message: string) => void lines.push(`${level} ${message} ${JSON.stringify(fields)}`);
const logger = { debug: at("debug"), info: at("info"), warn: at("warn"), error: at("error"), child: () => logger };
const options = { name: "a", dataDir: directory, listenPeerUrls: [], logger };

if (task !== "greedy") {
  const server = await startEtcd({ ...options, listenClientUrls: "http://127.0.0.1:0", listenMetricsUrls: task });
  await server.ready;
  process.stdout.write(`${server.clientUrls[0]}\n`);
} else {
  const clock = systemClock();
  // The member waits for seconds before it tries to begin again, and longer each time.
  const impatient: Clock = { ...clock, timer: (ms, fn) => clock.timer(ms >= 1000 ? ms / 50 : ms, fn) };
  const server = await startEtcd({ ...options, listenClientUrls: [], clock: impatient });
  await server.ready;
  const acknowledged = new Map<string, number>();
  const refusals = new Set<string>();
  // Hard to compress, so that the store soon needs its next file.
  const filler = randomBytes(75_000).toString("base64");
  let writing = true;
  const writer = async (id: number): Promise<void> => {
    for (let i = 1; writing; i++) {
      const key = `${id}/${i % 50}`;
      try {
        await server.client.put(key, `${i} ${filler}`, { retry: "never" });
        acknowledged.set(key, i);
      } catch (error) {
        if (!EtcdError.is(error)) throw error;
        refusals.add(error.reason);
        await sleep(10);
      }
    }
  };
  const writers = [0, 1, 2, 3].map(writer);
  await eventually("the writers write", () => acknowledged.size > 40);
  const failed = lines.length;
  const begins = new Set<string>();
  // From none to nearly enough for another life: it may fail anywhere in between.
  for (const left of [0, 1, 2, 3, 4, 5, 6, 8, 10, 12, 15, 20]) {
    const taken: number[] = [];
    await eventually("the member runs out of descriptors", () => {
      takeAll(taken);
      return server.status !== "ready";
    });
    const from = lines.length;
    const refused = (): string | undefined => lines.slice(from).find((line) => line.includes("cannot be started yet"));
    await eventually("another life begins, or cannot", () => {
      // What the last life has given back is taken, too.
      takeAll(taken);
      for (const descriptor of taken.splice(0, left)) closeSync(descriptor);
      return refused() !== undefined || server.status !== "waiting";
    });
    begins.add(refused()?.replace(/.*error":"([^"/]*).*/, "$1") ?? server.status);
    for (const descriptor of taken) closeSync(descriptor);
    await eventually("the member serves again", () => server.status === "ready" || server.status === "failed");
  }
  writing = false;
  await Promise.all(writers);
  const lost: string[] = [];
  for (const [key, i] of acknowledged) {
    const value = await server.client.get(key);
    // What was refused may have been written.
    if (!(Number.parseInt(value?.value ?? "", 10) >= i)) lost.push(key);
  }
  await server.close();
  const result = { acknowledged: acknowledged.size, lost, refusals: [...refusals], begins: [...begins], lines: lines.slice(failed) };
  process.stdout.write(`${JSON.stringify(result)}\n`);
}

function takeAll(taken: number[]): void {
  try {
    for (;;) taken.push(openSync("/dev/null", "r"));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "EMFILE") throw error;
  }
}
