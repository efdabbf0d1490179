/**
 * A distributed lock. Only one client holds it at a time, and a client that has lost it can no
 * longer write.
 */
import assert from "node:assert/strict";
import { EtcdError, op, startEtcd } from "holdfast";
import { openSession, withLock } from "holdfast/concurrency";

await using server = await startEtcd({ inMemory: true, autopilot: true, listenClientUrls: [], listenPeerUrls: [] });
await server.ready;
const { client } = server;

// Eight workers, each with its own session as if it were a separate process.
let inside = 0;
const tokens: number[] = [];
await client.put("balance", "0");
await Promise.all(
  Array.from({ length: 8 }, (_, worker) =>
    withLock(client, "account", async ({ token, txn, signal }) => {
      inside += 1;
      assert.equal(inside, 1, "another worker holds the lock");
      tokens.push(token);
      const balance = Number((await client.get("balance"))?.value);
      // Long-running work should check the signal, which is aborted before another client can get
      // the lock.
      signal.throwIfAborted();
      await txn()
        .do(op.put("balance", String(balance + 10)))
        .commit();
      inside -= 1;
      console.log(`worker ${worker} held the lock with token ${token}`);
    }),
  ),
);
assert.equal((await client.get("balance"))?.value, "80");
assert.deepEqual(
  tokens,
  [...tokens].sort((a, b) => a - b),
);

// A holder whose lease has been revoked, although it does not know that yet.
const session = await openSession(client, { ttlSeconds: 10 });
const outcome = await session
  .withLock("account", async ({ txn }) => {
    await client.leases.revoke(session.lease.id);
    await withLock(client, "account", async (next) => {
      await next.txn().do(op.put("balance", "100")).commit();
    });
    // The guarded transaction rejects the stale holder's write.
    await txn().do(op.put("balance", "-1")).commit();
  })
  .catch((error: unknown) => error);
assert.ok(EtcdError.is(outcome));
assert.equal(outcome.reason, "lock-lost");
assert.equal((await client.get("balance"))?.value, "100");
console.log(`the stale holder's write is rejected: ${outcome.message.replace(/[0-9a-f]{8,}/, "<lease>")}`);

// A caller that times out leaves no key in the queue.
const held = await (await openSession(client)).mutex("account").lock();
const impatient = await openSession(client);
const late = await impatient
  .mutex("account")
  .lock({ timeoutMs: 50 })
  .catch((error: unknown) => error);
assert.ok(EtcdError.is(late) && late.reason === "deadline-exceeded");
assert.equal(await impatient.mutex("account").tryLock(), undefined);
await held.unlock();
await (await impatient.mutex("account").lock()).unlock();
await impatient.close();
console.log("a caller that timed out can acquire the lock later");
