/** Runs one `NeighbourOrder`, reports its results and exits. */
import { once } from "node:events";
import { getPriority, setPriority } from "node:os";
import * as api from "../../../src/api/index.ts";
import { sleep } from "../../support/waiting.ts";
import { Connection } from "../grpc-client.ts";
import { ALL_KEYS, keyOf, noise, PAGE, putOp, range } from "../large/requests.ts";
import type { NeighbourOrder, NeighbourResult } from "./loads.ts";

const CONNECTIONS = 8;
const PUTS_PER_TXN = 20;
const KEY = keyOf(0);
const SMALL_VALUE_BYTES = 50;
const LARGE_VALUE_BYTES = 32 << 10;
const WARM_UP_MS = 2000;
const LOWEST_PRIORITY = 19;

const [{ load, url, credentials, seconds, phases }] = (await once(process, "message")) as [NeighbourOrder];
setPriority(Math.min(LOWEST_PRIORITY, getPriority() + LOWEST_PRIORITY));
const connections = Array.from({ length: CONNECTIONS }, () => new Connection(url, credentials));
let keys = 0;
let completed = 0;
let failed = 0;

/** Encoded once, so that this process can saturate a member. Each call replaces the keys' numbers. */
function numbered(method: string, request: Uint8Array): (connection: Connection) => Promise<unknown> {
  const bytes = Buffer.from(request);
  const ends: number[] = [];
  for (let at = bytes.indexOf(KEY); at >= 0; at = bytes.indexOf(KEY, at + 1)) ends.push(at + KEY.length);
  return (connection) => {
    for (const end of ends) bytes.writeUInt32BE(keys++, end - 4);
    return connection.call(method, bytes, () => undefined);
  };
}

const success = Array.from({ length: PUTS_PER_TXN }, () => putOp({ key: KEY, value: noise(SMALL_VALUE_BYTES) }));
const txn = numbered("KV/Txn", api.TxnRequest.encode(api.TxnRequest.create({ success })));
const largePut = numbered("KV/Put", api.PutRequest.encode(api.PutRequest.create({ key: KEY, value: noise(LARGE_VALUE_BYTES) })));

function repeat(clients: number, call: (connection: Connection) => Promise<unknown>): void {
  const run = async (connection: Connection): Promise<never> => {
    for (;;) {
      await call(connection).then(
        () => completed++,
        () => sleep(100).then(() => failed++),
      );
    }
  };
  for (let n = 0; n < clients; n++) void run(connections[n % CONNECTIONS] as Connection);
}

function deleteAll(): Promise<unknown> {
  const request = api.DeleteRangeRequest.encode(api.DeleteRangeRequest.create(ALL_KEYS));
  return (connections[0] as Connection).call("KV/DeleteRange", request, () => completed++).catch(() => failed++);
}

if (load === "txns") repeat(200, txn);
if (load === "pages") repeat(100, (connection) => range(connection, { ...ALL_KEYS, limit: PAGE }));
if (load === "large") repeat(200, largePut);
for (let phase = 1; phase <= phases; phase++) {
  await sleep(WARM_UP_MS);
  process.send?.("measuring");
  completed = 0;
  const fromMs = performance.now();
  await (load === "deletion" ? deleteAll() : sleep(1000 * seconds));
  const result: NeighbourResult = { perSecond: (1000 * completed) / (performance.now() - fromMs), failed };
  failed = 0;
  process.send?.(result, () => phase === phases && process.exit(0));
}
