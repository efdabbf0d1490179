/**
 * A client that starts a put every 10 ms, whether or not the earlier ones have returned, and watches
 * its key. It has a process of its own, so that receiving a backup or a large list cannot delay it.
 */
import * as api from "../../../src/api/index.ts";
import { sleep } from "../../support/waiting.ts";
import { Connection } from "../grpc-client.ts";
import type { Latencies, ProbeCommand } from "./probe.ts";

const INTERVAL_MS = 10;
const DEADLINE_MS = 7000;
const VALUE_BYTES = 512;
const key = Buffer.from("/probe");

/** Returns the function that ends the measurement. */
async function start(url: string): Promise<() => Promise<Latencies>> {
  const connection = new Connection(url, undefined, { timeoutMs: DEADLINE_MS });
  const watching = new Connection(url);
  const latencies: Latencies = { putMs: [], eventMs: [], failed: 0 };
  const put = (): Promise<void> => {
    const value = Buffer.alloc(VALUE_BYTES);
    value.writeDoubleBE(performance.now());
    return connection.call("KV/Put", api.PutRequest.encode(api.PutRequest.create({ key, value })), () => undefined);
  };
  const timePut = async (): Promise<void> => {
    const startMs = performance.now();
    await put().catch(() => void latencies.failed++);
    latencies.putMs.push(performance.now() - startMs);
  };
  await put();
  await watch(watching, (value) => latencies.eventMs.push(performance.now() - value.readDoubleBE()));
  const calls: Promise<void>[] = [];
  const timer = setInterval(() => calls.push(timePut()), INTERVAL_MS);
  return async () => {
    clearInterval(timer);
    await Promise.all(calls);
    for (let waitedMs = 0; latencies.eventMs.length < calls.length - latencies.failed; waitedMs += INTERVAL_MS) {
      if (waitedMs > DEADLINE_MS) throw new Error(`${calls.length} puts caused only ${latencies.eventMs.length} events`);
      await sleep(INTERVAL_MS);
    }
    for (const open of [connection, watching]) open[Symbol.dispose]();
    return latencies;
  };
}

/** Resolves when the watcher exists. */
function watch(connection: Connection, onValue: (value: Buffer) => void): Promise<void> {
  const request = api.WatchRequest.encode(api.WatchRequest.create({ createRequest: api.WatchCreateRequest.create({ key }) }));
  return new Promise((resolve, reject) => {
    const onMessage = (message: Buffer): void => {
      resolve();
      for (const { kv } of api.WatchResponse.decode(message).events) if (kv) onValue(Buffer.from(kv.value));
    };
    connection.open("Watch/Watch", request, onMessage, () => reject(new Error("the watch was not created")), false);
  });
}

let stop: (() => Promise<Latencies>) | undefined;
process.on("disconnect", () => process.exit());
process.on("message", async (command: ProbeCommand) => {
  if (command.kind === "start") stop = await start(command.url);
  process.send?.(command.kind === "stop" ? await stop?.() : {});
});
