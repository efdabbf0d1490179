/** The concurrent loads of the memory suite. Together, their bytes are many times the limit. */

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { grpc } from "../../src/client/grpc/index.ts";
import { createClient, type EtcdClient } from "../../src/client/index.ts";
import { inFlight } from "../bench/run/calls.ts";
import { connect } from "../support/etcd-contents.ts";
import { PATIENT } from "./memory-shapes.ts";

const ITEMS = 2000;
const ITEM_BYTES = 4000;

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

export const LOADS: Readonly<Record<string, Load>> = {
  lists: concurrently(200, "gRPC", list),
  "json-lists": concurrently(40, "JSON", list),
  puts: concurrently(200, "gRPC", put),
  "json-puts": concurrently(100, "JSON", put),
};
