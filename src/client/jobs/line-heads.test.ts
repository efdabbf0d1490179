import { expect, test } from "vitest";
import { importFaulty } from "../../../test/support/faulty-code.ts";
import { encodeRecord } from "../concurrency/records.ts";
import type { WatchEvent } from "../watches/watch.ts";
import { NEW } from "./job-record.ts";
import { QueueLayout } from "./layout.ts";
import * as real from "./line-heads.ts";

const DEMAND = { count: 1, capacity: 1, rank: 0, workers: 1, held: new Set<string>(), writeMs: 0, wallMs: 0, monotonicMs: 0 };

/**
 * The second job is sorted first. The first is sorted after a read has missed it, before its event
 * arrives.
 */
async function firstToRun({ LineHeads }: typeof real): Promise<string | undefined> {
  const layout = new QueueLayout("q/");
  const jobAt = (id: string, revision: number) => ({
    key: layout.waitingKey(layout.unsortedKey(id, 0, 0, "line"), revision),
    value: encodeRecord(NEW),
    modRevision: 20,
  });
  let line = [jobAt("second", 11)];
  let sortedUpTo = 9;
  const read: real.LineHost["read"] = async (ops) => {
    const results = ops.map(({ op, key }: { op: string; key?: unknown }) =>
      op === "get" ? undefined : { kvs: String(key).startsWith(layout.waitingOrdered) ? line : [], more: false },
    );
    if (ops.length > 1) [line, sortedUpTo] = [[jobAt("first", 10), jobAt("second", 11)], 20];
    return { results, revision: 20 };
  };
  const failures: unknown[] = [];
  const host = { layout, read, probationOf: () => 0, sortedUpTo: () => sortedUpTo, onChanged: () => undefined };
  const heads = new LineHeads({ ...host, onError: (error) => failures.push(error) }, layout.waitingOrdered);
  const chosen = () => heads.choose(DEMAND).jobs[0]?.id;
  heads.refresh();
  await expect.poll(chosen).toBeDefined();
  expect(failures).toEqual([]);
  return chosen();
}

test("a read that began before an earlier job was sorted does not choose the head of a line", async () => {
  expect(await firstToRun(real)).toBe("first");
  const faulty = await importFaulty<typeof real>(["outdated-read-chooses-head"], "src/client/jobs/line-heads.ts");
  expect(await firstToRun(faulty)).toBe("second");
});

test("a job that is canceled during the read of its line does not become the head", async () => {
  const layout = new QueueLayout("q/");
  const [canceled, next] = ["canceled", "next"].map((id, at) => ({
    key: layout.waitingKey(layout.unsortedKey(id, 0, 0, "line"), 10 + at),
    value: encodeRecord(NEW),
    modRevision: 20,
  }));
  const line = [canceled, next];
  const read: real.LineHost["read"] = async (ops) => {
    const results = ops.map(({ op, key }: { op: string; key?: unknown }) =>
      op === "get" ? undefined : { kvs: String(key).startsWith(layout.waitingOrdered) ? [...line] : [], more: false },
    );
    if (ops.length > 1 && line[0] === canceled) heads.apply({ type: "delete", key: line.shift()?.key } as WatchEvent<Uint8Array>);
    return { results, revision: 20 };
  };
  const host = { layout, read, probationOf: () => 0, sortedUpTo: () => 20, onChanged: () => undefined, onError: () => undefined };
  const heads = new real.LineHeads(host, layout.waitingOrdered);
  const chosen = () => heads.choose(DEMAND).jobs[0]?.id;
  heads.refresh();
  await expect.poll(chosen).toBeDefined();
  expect(chosen()).toBe("next");
});
