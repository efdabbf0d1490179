/** A service that has crashed while its cluster record listed two of its three replicas as in sync. */
import type * as Holdfast from "../../../src/index.ts";
import { crash, recordIn } from "../../modules/recovery/support.ts";
import { eventually } from "../../support/waiting.ts";
import { observe } from "../observe.ts";
import { type PackedFiles, packFiles } from "../packed-files.ts";
import { AUTOMATIC_RESTORE, clockAt, inSyncConfig } from "../replica-config.ts";
import type { InSyncHolds } from "../samples.ts";
import type { Released } from "./released.ts";

export async function makeInSyncService(released: Released, directory: string): Promise<[PackedFiles, InSyncHolds]> {
  const { joinCluster } = await released.built<typeof Holdfast>("index");
  const clock = clockAt(() => 0.5);
  const start = (replica: number): Promise<Holdfast.Replica> =>
    joinCluster({ ...inSyncConfig(directory, replica), ...AUTOMATIC_RESTORE, clock });
  const listed = async (): Promise<readonly string[]> => (await recordIn(`${directory}/bucket`)).inSync ?? [];
  const [first, second, lagging] = await Promise.all([start(1), start(2), start(3)]);
  await eventually("the record lists three replicas", async () => (await listed()).length === 3);
  await first.client.put("replicas/3", "on all volumes");
  await crash(lagging);
  await eventually("writes no longer wait for the third replica", () =>
    [first, second].every(({ server }) => server.state.inSync?.awaited?.length === 2),
  );
  await first.client.put("replicas/2", "on the listed volumes");
  await eventually("both have applied the write", () => second.client.get("replicas/2"));
  const inSync = await listed();
  await crash(first, second);
  const packed = packFiles(directory);

  const again = await Promise.all([start(1), start(2)]);
  const data = await observe(again[0].clientUrls[0] as string);
  await Promise.all(again.map((replica) => replica.close()));
  return [packed, { data, inSync }];
}
