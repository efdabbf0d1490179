import { expect, it } from "vitest";
import { importFaulty } from "../../../../test/support/faulty-code.ts";
import type { Clock } from "../../../base/clock.ts";
import { seededRandom } from "../../../base/random.ts";
import type { ConditionalBucket } from "../../continuous-backup/bucket/bucket.ts";
import { DamagedObjectError } from "../../continuous-backup/errors.ts";
import type { ClusterRecord } from "../protocol/record.ts";
import * as sound from "./record-store.ts";

/**
 * One second per letter. r: a read; R: a failed read; W: a failed write; h: another member's
 * heartbeat; -: nothing.
 */
async function staleSecondsAfter(events: string, { RecordStore } = sound): Promise<number> {
  const now = { ms: 0, version: 1, event: "" };
  const clock: Clock = { monotonicMs: () => now.ms, wallMs: () => 0, timer: () => ({ cancel: () => undefined }) };
  const unavailable = (): Promise<never> => Promise.reject(new Error("503"));
  const bucket: Pick<ConditionalBucket, "get" | "read" | "swap"> = {
    get(path) {
      throw new DamagedObjectError(path, "is missing");
    },
    read: async () => (now.event === "R" ? unavailable() : { text: "", version: String(now.version) }),
    swap: unavailable,
  };
  const store = new RecordStore(
    bucket as ConditionalBucket,
    "s3://bucket",
    { clock, random: seededRandom(1) },
    new AbortController().signal,
  );
  for (const event of events) {
    Object.assign(now, { event, ms: now.ms + 1000 });
    if (event === "h") now.version += 1;
    if (event === "r") await store.read();
    if (event === "R") await expect(store.read()).rejects.toThrow("503");
    if (event === "W") await expect(store.swap(store.view as sound.RecordView, {} as ClusterRecord)).rejects.toThrow("503");
  }
  return (store.view?.staleMs ?? Number.NaN) / 1000;
}

it.each([
  ["grows between successful reads", "rrrrr", 4],
  ["restarts with each version", "rrrhrr", 1],
  ["does not grow during an outage of the bucket", "rrRRRRrr", 2],
  ["does not grow while every second read fails", "rRrRrRr", 0],
  ["grows by at most 3 s without a read", "r---------r", 3],
  ["restarts when the bucket rejects a write", "rrrWrr", 1],
])("the age of a heartbeat %s", async (_, events, seconds) => {
  expect(await staleSecondsAfter(events)).toBe(seconds);
});

it("the cases above detect an outage that counts as a stale heartbeat", async () => {
  const faulty = await importFaulty<typeof sound>(["outage-counts-as-stale"], "src/add-ons/recovery/replica/record-store.ts");
  expect(await staleSecondsAfter("rRrRrRr", faulty)).toBe(6);
});
