/** A removal that a queue has sent outlasts the caller's timeout and signal. */
import { describe, expect, it } from "vitest";
import { PriorityQueue, Queue } from "../../../src/client/concurrency/index.ts";
import { createClient, type EtcdClient, httpJson, mayHaveHappened } from "../../../src/client/index.ts";
import { startTestEtcd, type TestEtcd } from "../../../src/testing/index.ts";
import { ManualClock } from "../../support/manual-clock.ts";
import { failureOf } from "./support.ts";

/** A client that calls `onResponse` after the member has executed a request to `path`. */
function intercepted(etcd: TestEtcd, path: string, onResponse: (clock: ManualClock) => unknown): EtcdClient {
  const clock = new ManualClock();
  const delayed: typeof fetch = async (url, request) => {
    const response = await fetch(url, request);
    const body = await response.arrayBuffer();
    if (String(url).endsWith(path)) await onResponse(clock);
    request?.signal?.throwIfAborted();
    return new Response(body, response);
  };
  return createClient({ endpoints: etcd.endpoints, transport: httpJson({ fetch: delayed }), clock });
}

describe.each([
  ["Queue", Queue, (client: EtcdClient) => new Queue(client, "q").enqueue("a")],
  ["PriorityQueue", PriorityQueue, (client: EtcdClient) => new PriorityQueue(client, "q").enqueue("a", 1)],
])("%s", (_, Kind, enqueue) => {
  it.each([
    ["dequeue", "timeout"],
    ["dequeue", "abort"],
    ["tryDequeue", "timeout"],
    ["tryDequeue", "abort"],
  ] as const)("%s returns the item if the %s comes during its removal", async (call, cause) => {
    await using etcd = await startTestEtcd({ listen: true });
    await enqueue(etcd.client);
    const stop = new AbortController();
    await using client = intercepted(etcd, "/txn", (clock) => (cause === "abort" ? stop.abort() : clock.advance(200)));
    expect(await new Kind(client, "q")[call]({ timeoutMs: 100, signal: stop.signal })).toMatchObject({ value: "a" });
  });
});

it.each(["dequeue", "tryDequeue"] as const)("%s removes no further item after an abort", async (call) => {
  await using etcd = await startTestEtcd({ listen: true });
  const rival = new Queue(etcd.client, "q");
  for (const value of "ab") await rival.enqueue(value);
  const stop = new AbortController();
  const send: typeof fetch = async (url, request) => {
    if (String(url).endsWith("/txn") && !stop.signal.aborted) {
      await rival.dequeue();
      stop.abort();
    }
    return fetch(url, request);
  };
  await using client = createClient({ endpoints: etcd.endpoints, transport: httpJson({ fetch: send }) });
  expect(await failureOf(new Queue(client, "q")[call]({ signal: stop.signal }))).toMatchObject({ reason: "canceled" });
  expect(await rival.size()).toBe(1);
});

it("reports a lost response, and not the timeout that has passed meanwhile", async () => {
  await using etcd = await startTestEtcd({ listen: true });
  await new Queue(etcd.client, "q").enqueue("a");
  await using client = intercepted(etcd, "/txn", async (clock) => {
    clock.advance(200);
    throw new TypeError("the connection broke");
  });
  const error = await failureOf(new Queue(client, "q").dequeue({ timeoutMs: 100 }));
  expect([error.reason, mayHaveHappened(error)]).toEqual(["unavailable", true]);
});

it("distinguishes a removal without a response from the timeout of an empty queue", async () => {
  await using etcd = await startTestEtcd({ listen: true });
  await new Queue(etcd.client, "q").enqueue("a");
  await using client = intercepted(etcd, "/txn", (clock) => clock.advance(15_000));
  const error = await failureOf(new Queue(client, "q").dequeue({ timeoutMs: 100 }));
  expect([error.reason, mayHaveHappened(error)]).toEqual(["unavailable", true]);
});
