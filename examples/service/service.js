/**
 * A service of three processes that needs no separate etcd server. Each process serves web requests
 * from memory, one runs the background job, and all share one configuration. The service stays
 * available while two of the three run. No data is lost even if two crash at the same time.
 *
 *     NAME=a PORT=8001 node service.js   # likewise b on 8002 and c on 8003, in other terminals
 */
import { createServer } from "node:http";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { op, startEtcd } from "holdfast";
import { runWhileLeader, ServiceRegistry } from "holdfast/concurrency";

const {
  NAME = "a",
  PORT = "8001",
  DATA = `data/${NAME}`,
  CLUSTER = "a=http://127.0.0.1:2380,b=http://127.0.0.1:22380,c=http://127.0.0.1:32380",
} = process.env;
const peerUrl = new URLSearchParams(CLUSTER.replaceAll(",", "&")).get(NAME) ?? "";

const member = await startEtcd({ name: NAME, dataDir: DATA, initialCluster: CLUSTER, listenPeerUrls: peerUrl, listenClientUrls: [] });
await member.ready;
const { client } = member;

// Requests read only from in-memory copies that follow the cluster.
const config = client.view("config/");
const reports = client.view("reports/");
const registry = new ServiceRegistry(client);
const servers = registry.discover("web");
await Promise.all([config.ready, reports.ready, servers.ready]);

const web = createServer(async (request, response) => {
  try {
    if (request.method === "PUT") await client.put("config/greeting", await text(request));
    const greeting = config.get("config/greeting")?.value ?? "hello";
    const report = reports.get("reports/last")?.value;
    response.end(JSON.stringify({ from: NAME, greeting, report, servers: servers.list().map(({ address }) => address) }));
  } catch (error) {
    response.writeHead(503).end(String(error));
  }
}).listen(Number(PORT));
const announced = registry.register("web", { address: `127.0.0.1:${PORT}`, ttlSeconds: 5 });

const stop = new AbortController();
for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => stop.abort());

/** Runs on one process at a time. Its writes succeed only while that process is the leader. */
async function report({ signal, txn }) {
  while (!signal.aborted) {
    const number = Number.parseInt(reports.get("reports/last")?.value ?? "0", 10) + 1;
    const { revision } = await txn()
      .do(op.put("reports/last", `${number} by ${NAME}`))
      .commit();
    await reports.atLeast(revision);
    await sleep(500, undefined, { signal });
  }
}

try {
  await runWhileLeader(client, "reporter", report, { identity: NAME, ttlSeconds: 5, signal: stop.signal });
} catch (error) {
  if (!stop.signal.aborted) throw error;
} finally {
  await announced.close();
  web.close();
  await member.close();
}
