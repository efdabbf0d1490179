/**
 * A member with the two files that only speed up or annotate: the saved key index and the revision
 * times.
 */
import { eventually } from "../../support/waiting.ts";
import { oldestRevisionTime } from "../json-api.ts";
import type { RevisionTime } from "../samples.ts";
import type { Released } from "./released.ts";

/** The release saves no index for a smaller store. */
const BYTES_MIN = 20_000_000;

/** The store has rows after the saved index, as after a crash. Returns the oldest recorded time. */
export async function makeMemberWithSavedFiles(released: Released, dataDir: string): Promise<RevisionTime> {
  const first = await released.start("indexed", dataDir, released.network());
  await first.ready;
  const { id: lease } = await first.client.leases.grant({ ttlSeconds: 1_000_000_000, id: 3n });
  for (let i = 0; i < 24; i += 1) await first.client.put(`key/${i % 8}`, `value ${i}`, i % 3 === 0 ? { lease } : {});
  await first.client.compact(10, { physical: true });
  await first.client.delete("key/2");
  // The size only decides whether the index is saved. Real keys would make the sample 50 times
  // larger.
  Object.defineProperty(first.server.state.store, "bytesInUse", { value: BYTES_MIN });
  await first.close();

  const second = await released.start("indexed", dataDir, released.network(), { console: "on" });
  await second.ready;
  if (second.server.state.savedIndex === undefined) throw new Error("the release did not use its saved index");
  await second.client.put("key/2", "after the index", { lease });
  await second.client.delete("key/5");
  const url = second.clientUrls[0] as string;
  const oldest = await eventually("a revision time is recorded", () => oldestRevisionTime(url), 20_000);
  await second.close();
  return oldest;
}
