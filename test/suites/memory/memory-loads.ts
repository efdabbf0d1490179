/** The concurrent loads of the memory suite. Together, their bytes are many times the limit. */

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { type IncomingMessage, request } from "node:http";
import { createInterface } from "node:readline";
import { grpc } from "../../../src/client/grpc/index.ts";
import { createClient, type EtcdClient, op } from "../../../src/client/index.ts";
import { inFlight } from "../../bench/in-flight.ts";
import { connect } from "../../support/etcd-contents.ts";
import { PATIENT } from "./memory-shapes.ts";

const ITEMS = 2000;
const ITEM_BYTES = 4000;
const TRANSACTIONS = 2000;
const PUTS_PER_TRANSACTION = 100;

type Load = (url: string) => Promise<void>;

/** Each client has its own connection, and all start together. */
function concurrently(clients: number, over: "gRPC" | "JSON", work: (client: EtcdClient) => Promise<unknown>): Load {
  return async (url) => {
    await using writer = connect(url);
    await inFlight(ITEMS, 16, async (n) => void (await writer.raw().put(`item/${n}`, randomBytes(ITEM_BYTES), PATIENT)));
    await inFlight(clients, clients, async () => {
      await using client = createClient({
        endpoints: [url],
        ...(over === "gRPC" ? { transport: grpc({ connectTimeoutMs: PATIENT.timeoutMs }) } : {}),
      });
      await work(client);
    });
  };
}

async function list(client: EtcdClient): Promise<void> {
  assert.equal((await client.raw().range("item/", { prefix: true, ...PATIENT })).kvs.length, ITEMS);
}

function put(client: EtcdClient): Promise<unknown> {
  return client.raw().put("large", randomBytes(1_000_000), PATIENT);
}

/** The objects of a small event take many times its encoded size. */
async function stalledWatcher(url: string): Promise<void> {
  const watch = request(`${url}/v3/watch`, { method: "POST", agent: false });
  watch.end(JSON.stringify({ create_request: { key: btoa("a/"), range_end: btoa("a0") } }));
  const [response] = (await once(watch, "response")) as [IncomingMessage];
  try {
    await once(response, "readable");
    await using writer = connect(url);
    const puts = Array.from({ length: PUTS_PER_TRANSACTION }, (_, n) => op.put(`a/${n}`, "v"));
    const txn = writer.txn().do(...puts);
    await inFlight(TRANSACTIONS, 4, async () => void (await txn.commit(PATIENT)));

    let missing = TRANSACTIONS * PUTS_PER_TRANSACTION;
    for await (const line of createInterface(response)) {
      missing -= (JSON.parse(line) as { result: { events?: unknown[] } }).result.events?.length ?? 0;
      if (missing <= 0) break;
    }
    assert.equal(missing, 0);
  } finally {
    response.destroy();
  }
}

export const LOADS: Readonly<Record<string, Load>> = {
  lists: concurrently(200, "gRPC", list),
  "json-lists": concurrently(40, "JSON", list),
  puts: concurrently(200, "gRPC", put),
  "json-puts": concurrently(100, "JSON", put),
  "stalled-watcher": stalledWatcher,
};
