/** A running cluster gets its first backup in a rolling deploy. */
import { expect, it } from "vitest";
import type { Replica } from "../../../src/index.ts";
import { eventually } from "../../support/waiting.ts";
import { Deployment, LONG, read } from "../embed/deployment.ts";
import { backupIn, wipe } from "../recovery/support.ts";
import { rangesOf, timelinesOf } from "./support.ts";

const ALL = [0, 1, 2];

it("serves throughout, on old and empty disks, and then backs up the earlier writes too", LONG, async () => {
  const deployment = await Deployment.create();
  const config = { ...backupIn(deployment), ephemeral: true, backupFlushTimeout: "1m" };
  const url = config.backupUrl as string;
  const replicas = await Promise.all(ALL.map((at) => deployment.start(at, ALL)));
  let { revision } = await (replicas[0] as Replica).client.put("before", "saved");
  for (const at of ALL) {
    await deployment.untilVoters(replicas[at] as Replica, ALL);
    await replicas[at]?.close();
    if (at === 1) wipe(deployment, at);
    replicas[at] = await deployment.start(at, ALL, config);
    for (const { client } of replicas) ({ revision } = await client.put(`step-${at}`, "saved"));
  }
  await eventually("the backup has all writes", async () => (await rangesOf(url)).some(({ toRevision }) => toRevision >= revision));
  expect((await timelinesOf(url)).map(({ state }) => state)).toEqual(["current"]);

  await Promise.all(replicas.map((replica) => replica.close()));
  for (const at of ALL) wipe(deployment, at);
  for (const replica of await Promise.all(ALL.map((at) => deployment.start(at, ALL, config))))
    expect([await read(replica, "before"), await read(replica, "step-2")]).toEqual(["saved", "saved"]);
});
