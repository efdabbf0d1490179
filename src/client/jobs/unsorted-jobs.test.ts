import { expect, it } from "vitest";
import { encodeRecord } from "../concurrency/records.ts";
import type { KeyValue } from "../values/coding.ts";
import { NEW } from "./job-record.ts";
import { QueueLayout } from "./layout.ts";
import { UnsortedJobs } from "./unsorted-jobs.ts";

it("a line is sorted when its jobs have left the folder, also those that were only counted", () => {
  const layout = new QueueLayout("q/");
  const unsorted = new UnsortedJobs(layout);
  const value = encodeRecord(NEW);
  const keys = Array.from({ length: 2000 }, (_, at) => layout.unsortedKey(`${at}`, at, 0, "line"));
  for (const [at, key] of keys.entries()) unsorted.add({ key, value, modRevision: 10 + at } as KeyValue<Uint8Array>);
  // An older job of another line stays in the folder.
  unsorted.window.put({ key: layout.unsortedKey("old", 0, 0, "other"), value, modRevision: 5 } as KeyValue<Uint8Array>);
  unsorted.advance(5000);
  for (const key of keys.slice(0, -1)) unsorted.delete(key);
  expect(unsorted.sortedUpTo("line")).toBeLessThan(2009);
  unsorted.delete(keys.at(-1) as string);
  expect(unsorted.sortedUpTo("line")).toBe(5000);
});
