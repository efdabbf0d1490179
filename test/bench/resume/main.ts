/**
 * `npm run bench -- resume [--against ETCD] [--watchers 5000] [--revisions 3000]`: restarts a member,
 * and measures how its watchers catch up. Each resumes from its own revision, in scattered order.
 */
import { parseArgs } from "node:util";
import * as api from "../../../src/api/index.ts";
import { freePorts } from "../../support/free-ports.ts";
import { etcdKind, holdfastKind, type ServerKind } from "../../support/server-process.ts";
import { sleep } from "../../support/waiting.ts";
import { Connection } from "../grpc-client.ts";
import { encode, noise, prefixRange, putOp, revisionOf, scattered } from "../large/requests.ts";
import { Server, secondsOf } from "../large/server.ts";
import { recordFigure } from "../series/figures.ts";

const KEYS = 10_000;
const PUTS_PER_REVISION = 10;
const VALUE_BYTES = 200;
const STREAMS = 50;
const DEADLINE_MS = 600_000;

const { values: options } = parseArgs({
  options: {
    server: { type: "string", default: "" },
    against: { type: "string" },
    watchers: { type: "string", default: "5000" },
    revisions: { type: "string", default: "3000" },
  },
});
const watchers = Number(options.watchers);
const revisions = Number(options.revisions);

const folderOf = (n: number): string => `/items/${KEYS + (n % KEYS)}/`;
const keyOf = (n: number): Buffer => Buffer.from(`${folderOf(n)}state`);

interface Scenario {
  readonly name: string;
  /** The clients reconnect evenly over this time. */
  readonly arrivalMs: number;
  rangeOf(n: number): Partial<api.WatchCreateRequest>;
}

const SCENARIOS: readonly Scenario[] = [
  { name: "keys", arrivalMs: 0, rangeOf: (n) => ({ key: keyOf(n) }) },
  { name: "prefixes", arrivalMs: 0, rangeOf: (n) => prefixRange(folderOf(n)) },
  { name: "prefixes, arriving over 5 s", arrivalMs: 5000, rangeOf: (n) => prefixRange(folderOf(n)) },
];

/** Returns the first revision. */
async function fill(connection: Connection): Promise<number> {
  let last = 0;
  for (let at = 0; at < revisions * PUTS_PER_REVISION; at += PUTS_PER_REVISION) {
    const success = Array.from({ length: PUTS_PER_REVISION }, (_, n) => putOp({ key: keyOf(at + n), value: noise(VALUE_BYTES) }));
    last = await connection.call("KV/Txn", encode(api.TxnRequest, api.TxnRequest.create({ success })), revisionOf);
  }
  return last - revisions + 1;
}

/** Resolves when every watcher has all its events. The connections end with the server. */
async function resume(url: string, first: number, { arrivalMs, rangeOf }: Scenario): Promise<void> {
  let awaited = watchers;
  const onMessage = (message: Buffer): void => {
    const { created, events } = api.WatchResponse.decode(message);
    awaited -= Number(created) + events.length;
  };
  for (let stream = 0; stream < STREAMS; stream++) {
    const send = new Connection(url).stream("Watch/Watch", onMessage, () => undefined);
    for (let n = stream; n < watchers; n += STREAMS) {
      const skipped = Math.floor((scattered(n, watchers) * revisions) / watchers);
      for (let at = n % KEYS; at < revisions * PUTS_PER_REVISION; at += KEYS) if (at >= skipped * PUTS_PER_REVISION) awaited++;
      const createRequest = api.WatchCreateRequest.create({ ...rangeOf(n), startRevision: first + skipped });
      send(encode(api.WatchRequest, api.WatchRequest.create({ createRequest })));
    }
    if (arrivalMs > 0) await sleep(arrivalMs / STREAMS);
  }
  for (const endMs = performance.now() + DEADLINE_MS; awaited !== 0; await sleep(5)) {
    if (awaited < 0 || performance.now() > endMs) throw new Error(`${awaited} responses or events are missing`);
  }
}

async function measure(kind: ServerKind): Promise<void> {
  await using server = new Server(kind, 1, await freePorts(2));
  await server.startAll();
  const first = await fill(server.connection);
  for (const scenario of SCENARIOS) {
    await server.crashAndRestart(keyOf(0));
    await server.idle();
    const startCpuMs = server.processorMs();
    const seconds = await secondsOf(() => resume(server.url, first, scenario));
    const figures = { "CPU time, s": (server.processorMs() - startCpuMs) / 1000, "until all have caught up, s": seconds };
    for (const [row, value] of Object.entries(figures)) {
      recordFigure({ table: `${watchers} resuming watchers`, row: `${scenario.name}: ${row}`, column: kind.name, value });
    }
  }
}

await measure(holdfastKind(options.server));
if (options.against !== undefined) await measure(etcdKind(options.against));
