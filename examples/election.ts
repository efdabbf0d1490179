/**
 * Leader election with three candidates: the leader publishes a value and dies, and another takes
 * over. Then a job that runs on exactly one instance at a time.
 */
import assert from "node:assert/strict";
import { op, startEtcd } from "holdfast";
import { observeLeader, openSession, runWhileLeader } from "holdfast/concurrency";

await using server = await startEtcd({ inMemory: true, autopilot: true, listenClientUrls: [], listenPeerUrls: [] });
await server.ready;
const { client } = server;

// An observer follows the leader without being a candidate.
const seen: string[] = [];
const stop = new AbortController();
const observing = (async () => {
  for await (const leader of observeLeader(client, "scheduler", { signal: stop.signal })) {
    seen.push(leader.value);
    console.log("observed:", leader.value);
  }
})().catch((error: unknown) => {
  if (!stop.signal.aborted) throw error;
});
const sawLast = async (value: string): Promise<void> => {
  const deadline = AbortSignal.timeout(20_000);
  while (seen.at(-1) !== value) {
    deadline.throwIfAborted();
    await new Promise((resolve) => setTimeout(resolve, 5));
  }
};

// The first candidate will die. The others then wait for its short lease to expire.
const [first, second, third] = await Promise.all([3, 30, 30].map((ttlSeconds) => openSession(client, { ttlSeconds })));
assert.ok(first && second && third);

const reign = await first.election("scheduler").campaign("first");
await sawLast("first");
await reign.proclaim("first, busy");
await sawLast("first, busy");

// The other candidates wait in line.
const secondReign = second.election("scheduler").campaign("second");
const thirdReign = third.election("scheduler").campaign("third");

// The leader dies: it stops its keep-alives without resigning.
first.lease.abandon();
const next = await secondReign;
await sawLast("second");
assert.ok(next.token > reign.token);
const late = await reign.proclaim("first, still here?").then(
  () => "accepted",
  () => "refused",
);
assert.equal(late, "refused");
console.log("the dead leader's proclamation is", late);

// The leader steps down.
await next.resign();
const last = await thirdReign;
await sawLast("third");
await last.resign();
for (const session of [second, third]) await session.close();
assert.deepEqual(seen, ["first", "first, busy", "second", "third"]);

// A job that must run on exactly one instance at a time. Every instance makes this call.
const done: string[] = [];
const instances = ["a", "b", "c"].map((name) =>
  runWhileLeader(
    client,
    "job",
    async ({ txn, signal }) => {
      for (let step = 0; step < 3 && !signal.aborted; step += 1) {
        // This write succeeds only while this instance is the leader.
        await txn()
          .do(op.put("job/done", `${name} ${step}`))
          .commit();
        done.push(`${name}${step}`);
      }
    },
    { value: name },
  ),
);
await Promise.all(instances);
assert.equal(done.length, 9);
// The instances ran in sequence, without interleaving.
for (let i = 0; i < 9; i += 3)
  assert.deepEqual(
    done.slice(i, i + 3),
    [0, 1, 2].map((step) => `${done[i]?.[0]}${step}`),
  );
console.log("jobs done:", done.join(" "));
stop.abort();
await observing;
