/** A program for the types that release 0.6.0 added, and that its `types.ts` cannot compare. */
import { deepEqual, ok } from "node:assert/strict";
import { type EtcdClient, json, op } from "holdfast/client";

export async function transactionWithCodecs(client: EtcdClient): Promise<void> {
  const codec = json<{ readonly count: number }>();
  const result = await client
    .txn()
    .do(
      op.put("codecs/json", { count: 1 }, { codec }),
      op.put("codecs/text", "one"),
      op.get("codecs/json", { codec }),
      op.get("codecs/text"),
    )
    .commit();
  ok(result.succeeded);
  const count: number | undefined = result.results[2]?.value.count;
  const text: string | undefined = result.results[3]?.value;
  deepEqual([count, text], [1, "one"]);
}
