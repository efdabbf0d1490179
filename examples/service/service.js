/**
 * A web service with a cron job, a work queue, a rate limit and feature flags. Its replicas share
 * all four without Redis or a database. Every replica runs with the same settings:
 *
 *     node service.js                           # one machine, also with pm2 or node:cluster
 *     PEERS=app-0,app-1,app-2 node service.js   # host names; retire one with `member remove`
 *     PEERS_DNS=app node service.js             # one name that resolves to all replicas
 *
 * Several machines need CLUSTER_SECRET, the output of `holdfastutl secret generate`.
 * With BACKUP_URL, such as s3://bucket/app, the data survives the loss of all machines. Without
 * volumes, also set EPHEMERAL=true. A new cluster or backup waits for the `init` that it prints.
 * With FAILOVER=true it recovers from any loss by itself. Also set PAUSE_WITHOUT_BUCKET=false.
 * In a StatefulSet with volumes, set STATEFULSET=true, and allow the pods to get that object.
 */
import { existsSync } from "node:fs";
import rateLimit from "@fastify/rate-limit";
import { fastify } from "fastify";
import { op } from "holdfast";
import { json } from "holdfast/client";
import { fastifyRateLimitStore, schedule, WorkQueue } from "holdfast/concurrency";
import { holdfast } from "holdfast/fastify";

// nodemon ignores a hidden directory. A deployment that has its data in `data` keeps it there.
const DEFAULT_DATA = existsSync("data") && !existsSync(".data/host") ? "data" : ".data";
const { PEERS, PEERS_DNS, ADDRESS, DATA = DEFAULT_DATA, HOST = "localhost", PORT = "8080" } = process.env;
const { CONSOLE_PASSWORD, CRON = "* * * * *", LOG_LEVEL = "warn" } = process.env;
const { CLUSTER_SECRET, ALLOW_PLAINTEXT, BACKUP_URL, EPHEMERAL, FAILOVER, PAUSE_WITHOUT_BUCKET, STATEFULSET } = process.env;
const KEEP = { ttlSeconds: 3600 };

const app = fastify({ logger: { level: LOG_LEVEL }, pluginTimeout: 120_000 });
// A replica may vote before it is ready, so a signal during the start must close it too.
let stop = async () => app.holdfastMember?.close();
for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => stop().then(() => process.exit(0)));
await app.register(holdfast, {
  join: {
    peers: PEERS,
    dns: PEERS_DNS,
    address: ADDRESS,
    dataDir: DATA,
    secret: CLUSTER_SECRET,
    allowPlaintext: ALLOW_PLAINTEXT, // "all" for the deploy that adds the secret
    backupUrl: BACKUP_URL,
    ephemeral: EPHEMERAL === "true",
    failover: FAILOVER === "true",
    pauseWithoutBucket: PAUSE_WITHOUT_BUCKET !== "false",
    leaveOnClose: STATEFULSET === "true" && "statefulset",
  },
  health: true,
  console: CONSOLE_PASSWORD ? { password: CONSOLE_PASSWORD } : false,
});
await app.holdfastMember.ready.catch((error) => stop().then(() => Promise.reject(error)));
const store = app.holdfast.withValues(json());

// Feature flags: each replica reads its own copy, which follows the cluster.
const flags = store.view("flags/");
await flags.ready;
app.get("/", async () => ({ greeting: flags.get("flags/formal")?.value ? "Good day" : "Hi" }));
app.put("/flags/:name", async ({ params, body }) => {
  const { revision } = await store.put(`flags/${params.name}`, body === true);
  await flags.atLeast(revision);
  return { revision };
});

// A rate limit: five requests a minute for each client, counted across all replicas.
await app.register(rateLimit, { global: false, store: fastifyRateLimitStore(app.holdfast, "api") });
app.get("/limited", { config: { rateLimit: { max: 5, timeWindow: 60_000 } } }, async () => "ok");

// A work queue: if a replica dies, another one runs its jobs.
const mails = new WorkQueue(store, "mails");
app.post("/mails", async ({ body }) => ({ id: await mails.add(body) }));
const mailer = mails.work(
  async (job) => {
    // This may run twice after a crash, so give the mail provider job.id as an idempotency key.
    app.log.info({ id: job.id, mail: job.value }, "sending a mail");
    await job.finish(op.put(`sent/${job.id}`, job.value, KEEP)); // Committed once.
  },
  { concurrency: 8 },
);

// A cron job: each run happens on one replica, and missed runs are caught up.
async function report(run) {
  await run.finish(op.put(`reports/${run.scheduledAt.toISOString()}`, await mails.counts(), KEEP));
}
const reporter = schedule(store, "report", CRON, report, { missed: "all" });

for (const name of ["sent", "reports"]) {
  app.get(`/${name}`, async () => {
    const { kvs } = await store.namespace(`${name}/`).range("", { prefix: true });
    return kvs.map(({ key, value, version }) => ({ key, value, version }));
  });
}

// This hook runs before the plugin closes the member, so running jobs can finish.
app.addHook("onClose", () => Promise.all([mailer.close(), reporter.close()]));
// An open connection would block `close()`, so requests get five seconds to finish.
app.addHook("preClose", async () => void setTimeout(() => app.server.closeAllConnections(), 5000));
stop = () => app.close();
await app.listen({ host: HOST, port: Number(PORT) });
