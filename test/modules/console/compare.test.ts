import * as fc from "fast-check";
import { expect, test } from "vitest";
import { op } from "../../../src/index.ts";
import { startTestEtcd } from "../../../src/testing/index.ts";
import { allPages, b64, consoleOf, refusal, text } from "./support.ts";

test("`compare` lists exactly the keys that differ between two range reads, across its pages", async () => {
  await using etcd = await startTestEtcd();
  const { client } = etcd;
  const request = consoleOf(etcd.server);
  const name = (n: number): string => `k/${1000 + n}`;
  const revisions = [1];
  // Runs of keys, so that the two lists have long gaps and long equal parts.
  for (const [first, value] of await fc.sample(fc.tuple(fc.nat(700), fc.constantFrom("a", "a", "b", undefined)), {
    seed: 1,
    numRuns: 40,
  })) {
    const keys = Array.from({ length: 100 }, (_, n) => name(first + n));
    await client
      .txn()
      .do(...keys.map((key) => (value === undefined ? op.delete(key) : op.put(key, value))))
      .commit();
    revisions.push(await client.revision());
  }
  const read = async (revision: number) =>
    new Map((await client.range("k/", { prefix: true, revision })).kvs.map(({ key, value }) => [key, value]));
  const revision = fc.constantFrom(...revisions);
  for (const [base, target] of await fc.sample(fc.tuple(revision, revision), { seed: 1, numRuns: 20 })) {
    const [before, after] = [await read(base), await read(target)];
    const expected = [...new Set([...before.keys(), ...after.keys()])]
      .sort()
      .filter((key) => before.get(key) !== after.get(key))
      .map((key) => `${key} ${!before.has(key) ? "added" : after.has(key) ? "changed" : "removed"}`);
    const span = { prefix: b64("k/"), base: String(base), target: String(target), limit: 300 };
    const pages = await allPages((from) => request("compare", { ...span, ...(from === undefined ? {} : { from }) }));
    expect(pages.flatMap(({ differences }) => differences.map(({ key, kind }) => `${text(key)} ${kind}`))).toEqual(expected);
  }
  const newest = await client.revision();
  await client.compact(newest);
  expect(await refusal(request("compare", { base: "2", target: String(newest) }))).toBe("compacted");
});
