/** Runs one `NoiseOrder`, reports its result and exits. */
import { once } from "node:events";
import { createSecureContext } from "node:tls";
import * as api from "../../../src/api/index.ts";
import { sleep } from "../../support/waiting.ts";
import { Connection } from "../grpc-client.ts";
import { ALL_KEYS, encode, keyOf, PAGE, put } from "../large/requests.ts";
import { DEADLINE_MS, LISTED_KEYS, type NoiseOrder, type NoiseResult } from "./noise.ts";

const CONNECTIONS_MAX = 50;
const WATCHED_WRITERS = 10;
const VALUE_BYTES = 256;
const WARM_UP_MS = 1000;

const [{ load, url, credentials, concurrency, seconds }] = (await once(process, "message")) as [NoiseOrder];
const secure = credentials && { ...credentials, secureContext: createSecureContext(credentials) };
const connect = (): Connection =>
  new Connection(url, secure, { localAddress: "127.0.0.2", timeoutMs: load === "watches" ? undefined : DEADLINE_MS });
const connections = Array.from({ length: load === "reconnects" ? 0 : Math.min(concurrency, CONNECTIONS_MAX) }, connect);
const connectionOf = (n: number): Connection => connections[n % connections.length] as Connection;
let completed = 0;
let failed = 0;
let puts = 0;

function read(connection: Connection, request: Partial<api.RangeRequest>): Promise<unknown> {
  return connection.call("KV/Range", encode(api.RangeRequest, api.RangeRequest.create(request)), () => undefined);
}

const write = (n: number): Promise<unknown> => put(connectionOf(n), puts++ % LISTED_KEYS, VALUE_BYTES);

const CALLS: Readonly<Record<typeof load, (n: number) => Promise<unknown>>> = {
  lists: (n) => read(connectionOf(n), { ...ALL_KEYS, keysOnly: true }),
  pages: (n) => read(connectionOf(n), { ...ALL_KEYS, keysOnly: true, limit: PAGE }),
  writes: write,
  watches: write,
  async reconnects() {
    using connection = connect();
    await read(connection, { key: keyOf(0) });
  },
};

async function repeat(n: number): Promise<never> {
  for (;;) {
    const startMs = performance.now();
    const succeeded = await CALLS[load](n).then(
      () => performance.now() - startMs <= DEADLINE_MS,
      () => false,
    );
    if (!succeeded) {
      failed += 1;
      await sleep(100);
    } else if (load !== "watches") completed += 1;
  }
}

if (load === "watches") {
  const request = api.WatchRequest.encode(api.WatchRequest.create({ createRequest: api.WatchCreateRequest.create(ALL_KEYS) }));
  const onMessage = ({ length }: Buffer): void => {
    completed += length / 1e6;
  };
  for (let n = 0; n < concurrency; n++) connectionOf(n).open("Watch/Watch", request, onMessage, () => void failed++, false);
}
for (let n = 0; n < (load === "watches" ? WATCHED_WRITERS : concurrency); n++) void repeat(n);
await sleep(WARM_UP_MS);
completed = 0;
const fromMs = performance.now();
await sleep(1000 * seconds - WARM_UP_MS);
process.send?.({ perSecond: (1000 * completed) / (performance.now() - fromMs), failed } satisfies NoiseResult, () => process.exit(0));
