/**
 * An Express service for feature flags. One transaction commits a flag, its index by team, an audit
 * entry and a job. Browsers page through the lists and receive changes as server-sent events.
 *
 *     node flags.js
 *
 * For several machines, also set PEERS to their host names, and CLUSTER_SECRET to the output of
 * `holdfastutl secret generate`. The first time, run `holdfastutl init --data-dir .data` on one.
 */
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import express from "express";
import { EtcdError, InvalidCursorError, joinCluster, json, keyPath } from "holdfast";
import { Collection, stm, WorkQueue } from "holdfast/concurrency";

const { PEERS, ADDRESS, CLUSTER_SECRET, DATA = ".data", HOST = "localhost", PORT = "8080" } = process.env;
const SESSION = { ttlSeconds: 1800 };

const stop = new AbortController();
const stopped = once(stop.signal, "abort");
for (const signal of ["SIGTERM", "SIGINT"]) process.once(signal, () => stop.abort());

const config = { dataDir: DATA, peers: PEERS, address: ADDRESS, secret: CLUSTER_SECRET };
const member = await joinCluster(config, { signal: stop.signal }).catch((error) => {
  if (stop.signal.aborted) process.exit(0); // Stopped during the start.
  throw error;
});
member.failed.then((error) => Promise.reject(error)); // Exits, so that the replica is restarted.

const db = member.client.withValues(json());
const flags = new Collection(db, "flags", { codec: json(), id: (flag) => flag.name, indexes: { team: { key: "team" } } });
const audit = new Collection(db, "audit", { codec: json(), id: ({ flag }) => [flag.name, flag.version] });
const announcements = new WorkQueue(db, "announcements");
// Post to your chat here.
const worker = announcements.work(({ value: { user, flag } }) => console.log(`${user} saved version ${flag.version} of ${flag.name}`));

function saveFlag(user, name, { team, enabled }) {
  return stm(db, async (tx) => {
    const old = await flags.in(tx).get(name);
    if (old?.team === team && old.enabled === enabled) return old; // A retry adds no second audit entry.
    const flag = { name, team, enabled, version: (old?.version ?? 0) + 1 };
    await flags.in(tx).put(flag);
    await audit.in(tx).put({ user, at: new Date(), flag });
    tx.do(announcements.addOp({ user, flag }));
    return flag;
  });
}

function check(condition, message) {
  if (!condition) throw Object.assign(new Error(message), { status: 400 });
}
const isName = (text) => typeof text === "string" && /^[\w .@-]{1,64}$/.test(text);

async function list(collection, { cursor, limit = "20" }, selection) {
  check(/^([1-9]\d?|100)$/.test(limit), "limit must be from 1 to 100");
  const { records, next, previous, revision } = await collection.page({ ...selection, cursor, limit: Number(limit) });
  return { items: records, next, previous, revision };
}

const app = express().use(express.json());

// Add your own authentication here: this route accepts any user name.
app.post("/sessions", async (request, response) => {
  check(isName(request.body?.user), "user must be a name");
  const token = randomUUID();
  await db.put(keyPath("sessions", token), { user: request.body.user }, SESSION);
  response.cookie("session", token, { httpOnly: true, sameSite: "strict" }).sendStatus(201);
});

app.use(async (request, response, next) => {
  const key = keyPath("sessions", /(?:^|; )session=([\w-]{36})/.exec(request.get("cookie"))?.[1] ?? "");
  const session = await db.get(key);
  if (session === undefined) return response.sendStatus(401);
  // Extending the TTL is a write, so requests that only read do not do it.
  if (request.method !== "GET") await db.touch(key, SESSION);
  response.locals.user = session.value.user;
  next();
});

app.put("/flags/:name", async ({ params: { name }, body }, response) => {
  check(isName(name) && isName(body?.team) && typeof body.enabled === "boolean", "a flag needs a name, a team and a boolean `enabled`");
  response.json((await saveFlag(response.locals.user, name, body)).value);
});

app.get("/flags", async ({ query }, response) => response.json(await list(flags, query)));

app.get("/flags/:name/audit", async ({ params, query }, response) => {
  response.json(await list(audit, query, { parts: [params.name], descending: true }));
});

app.get("/teams/:team/flags", async ({ params, query }, response) => {
  response.json(await list(flags, query, { index: "team", parts: [params.team] }));
});

// Each change has a `type` ("enter", "change" or "leave") and the flag as its `record`.
// A browser passes a list's `revision` as `after`. It reconnects to any replica with Last-Event-ID.
const watches = new Set();
app.get("/events", async (request, response) => {
  const after = request.get("last-event-id") ?? request.query.after;
  check(/^\d{1,15}$/.test(after), "after must be a revision");
  if (response.closed || stop.signal.aborted) return response.destroy();
  const watch = flags.watch({ fromRevision: Number(after) + 1 });
  watches.add(watch);
  response.on("close", () => watch.close());
  response.writeHead(200, { "content-type": "text/event-stream", "cache-control": "no-store", connection: "close" }).flushHeaders();
  try {
    for await (const { changes, revision } of watch) {
      // A browser that has stopped reading is disconnected, and resumes later.
      if (response.writableLength > 2 ** 20) response.destroy();
      else response.write(`id: ${revision}\ndata: ${JSON.stringify(changes)}\n\n`);
    }
  } catch (error) {
    // The browser must read the list again, and open a new stream.
    if (error.reason === "compacted") response.write("event: reload\ndata:\n\n");
    else console.warn(String(error));
  }
  watches.delete(watch);
  response.end();
});

app.use((error, _request, response, _next) => {
  if (error instanceof InvalidCursorError) return response.status(400).json({ error: error.message });
  if (error.status < 500) return response.status(error.status).json({ error: error.message });
  if (error.reason === "key-not-found") return response.sendStatus(401); // The session has just expired.
  console.warn(String(error));
  response.sendStatus(EtcdError.is(error) ? 503 : 500);
});
const server = app.listen(Number(PORT), HOST);

await stopped;
for (const watch of watches) watch.close();
setTimeout(() => server.closeAllConnections(), 5000).unref(); // an open connection blocks close()
await once(server.close(), "close");
await worker.close();
await member.close();
