/**
 * An Express service that delivers each customer's webhooks in order. While one webhook fails, that
 * customer's later ones wait, and other customers are not delayed.
 *
 *     WEBHOOK_URL=https://hooks.example.com node webhooks.js  # posts to WEBHOOK_URL/<customer>
 *
 * For several machines, also set PEERS to their host names, and CLUSTER_SECRET to the output of
 * `holdfastutl secret generate`. The first time, run `holdfastutl init --data-dir .data` on one.
 * CONSOLE_PASSWORD enables the console at /holdfast/console/.
 */
import { once } from "node:events";
import express from "express";
import { joinCluster } from "holdfast";
import { json } from "holdfast/client";
import { NonRetryableError, RetryAfterError, WorkQueue } from "holdfast/concurrency";
import { consoleHandler } from "holdfast/console";

const { WEBHOOK_URL, PEERS, ADDRESS, CLUSTER_SECRET, CONSOLE_PASSWORD, DATA = ".data", HOST = "localhost", PORT = "8080" } = process.env;
if (!WEBHOOK_URL) throw new Error("set WEBHOOK_URL");

const stop = new AbortController();
const stopped = once(stop.signal, "abort");
for (const signal of ["SIGTERM", "SIGINT"]) process.once(signal, () => stop.abort());

const config = { dataDir: DATA, peers: PEERS, address: ADDRESS, secret: CLUSTER_SECRET };
const member = await joinCluster(config, { signal: stop.signal }).catch((error) => {
  if (stop.signal.aborted) process.exit(0); // Stopped during the start.
  throw error;
});
member.failed.then((error) => Promise.reject(error)); // Exits, so that the replica is restarted.

const webhooks = new WorkQueue(member.client.withValues(json()), "webhooks", {
  attempts: 12,
  onError: (error) => console.warn(String(error)),
  // The customer stays blocked until an operator retries or discards this job in the console.
  onGiveUp: ({ id, key, error }) => console.error(`customer ${key} is blocked by webhook ${id}: ${error}`),
});

async function deliver({ id, key: customer, value, metadata, signal }) {
  const response = await fetch(`${WEBHOOK_URL}/${customer}`, {
    method: "POST",
    // A crash can repeat a delivery, so the receiver needs the ID to recognize it.
    headers: { ...metadata, "content-type": "application/json", "idempotency-key": encodeURIComponent(id) },
    body: JSON.stringify(value),
    signal,
  });
  await response.body?.cancel();
  if (response.ok) return;
  const message = `the receiver responded with ${response.status} ${response.statusText}`;
  if (response.status === 429) {
    const seconds = Math.min(Number.parseInt(response.headers.get("retry-after"), 10) || 1, 3600);
    throw new RetryAfterError(message, { delayMs: 1000 * seconds, usesAttempt: false });
  }
  throw response.status >= 500 || response.status === 408 ? new Error(message) : new NonRetryableError(message);
}
const worker = webhooks.work(deliver, { concurrency: 16, timeoutMs: 10_000 });

const app = express();
if (CONSOLE_PASSWORD) app.use("/holdfast", consoleHandler(member, { password: CONSOLE_PASSWORD }));

// Add your own authentication here. After an error, the caller repeats the request with the same
// ID, which adds nothing while the first job is unfinished, and fails while it is dead.
app.put("/customers/:customer/events/:id", express.json(), async (request, response) => {
  const { customer, id } = request.params;
  if (!/^[\w-]{1,64}$/.test(customer) || request.body === undefined) return response.sendStatus(400);
  const metadata = { traceparent: request.get("traceparent")?.slice(0, 128) };
  await webhooks.add(request.body, { id: `${customer}.${id}`, key: customer, ordered: true, metadata });
  response.sendStatus(202);
});
const server = app.listen(Number(PORT), HOST);

await stopped;
setTimeout(() => server.closeAllConnections(), 5000).unref(); // an open connection blocks close()
await once(server.close(), "close");
await worker.close();
await member.close();
