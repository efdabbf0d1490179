/** The collections, limits and backup headers that a release has stored keep their effect. */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { openBucket } from "../../src/add-ons/continuous-backup/bucket/open-bucket.ts";
import { readSummaries } from "../../src/add-ons/continuous-backup/format/lineage.ts";
import { clusterDigest } from "../../src/add-ons/continuous-backup/format/names.ts";
import type { ClusterId } from "../../src/base/ids.ts";
import { Collection, DuplicateError } from "../../src/client/concurrency/index.ts";
import { parseBucketUrl } from "../../src/config/backup-settings.ts";
import type { EtcdClient } from "../../src/index.ts";
import { warningsOf } from "../modules/client/support.ts";
import { eventually } from "../support/waiting.ts";
import { peerUrl } from "./member-config.ts";
import { Members, observed } from "./members.ts";
import { PEOPLE, peopleOf } from "./people.ts";
import { releasesFrom } from "./releases.ts";
import { clockAt } from "./replica-config.ts";
import { sampleOf } from "./samples.ts";

const { ann, bob, withoutEmail, expiring } = PEOPLE;
const REJECTED = { reason: "prefix-limit" };

let members: Members;
beforeEach(() => {
  members = new Members();
});
afterEach(() => members.close());

describe.each(releasesFrom("751ee3bc"))("a tenant's data of %s", (release) => {
  const { sample, holds } = sampleOf("tenant", release);

  /** At the hour of the recording, unless `hour` is given. */
  async function open(source: string, hour = 0.5): Promise<EtcdClient> {
    const dataDir = join(members.unpack("tenant", sample), "data");
    if (source === "log") rmSync(join(dataDir, "member/snap"), { recursive: true });
    const server = await members.start("tenant", dataDir, { clock: clockAt(() => hour) });
    if (hour === 0.5) expect(await observed(server, holds.data)).toEqual(holds.data);
    return server.client;
  }

  it("is found by ID and by both indexes, which a backfill fills", async () => {
    const client = await open("store");
    const people = peopleOf({ Collection }, client);
    expect(await people.backfillProgress("email")).toEqual({ total: 4, remaining: 4 });
    expect((await people.page()).records).toEqual([ann, bob, withoutEmail, expiring]);
    expect(await people.get([bob.tenant, bob.number])).toEqual(bob);
    for (const person of [ann, bob, expiring]) expect(await people.getBy("email", person.email)).toEqual(person);
    for (const email of ["former@example.test", "deleted@example.test"]) expect(await people.getBy("email", email)).toBeUndefined();
    expect((await people.page({ index: "team", parts: ["web"] })).records).toEqual([bob, ann, withoutEmail]);
    expect((await people.page({ index: "team", parts: ["web"], from: 0, before: 30 })).records).toEqual([ann]);
    await people.indexed();
  });

  it("keeps its unique keys until their records give them up", async () => {
    const people = peopleOf({ Collection }, await open("store"));
    const rivals = [ann, bob].map(({ email }, number) => ({ tenant: "rival", number, email, team: "web", score: 100 }));
    for (const rival of rivals) await expect(people.put(rival)).rejects.toThrow(DuplicateError);
    await people.update([ann.tenant, ann.number], (person) => ({ ...person, email: "moved@example.test", team: "ops" }));
    await people.delete([bob.tenant, bob.number]);
    for (const rival of rivals) await people.put(rival);
    expect((await people.page({ index: "team", parts: ["web"] })).records).toEqual([withoutEmail, ...rivals]);
    await people.indexed();
  });

  it("loses an expired record together with its index entries", async () => {
    const client = await open("store", 3.5);
    const people = peopleOf({ Collection }, client);
    await eventually("the record expires", async () => (await people.get([expiring.tenant, expiring.number])) === undefined);
    expect((await client.keys("people/", { prefix: true })).keys.filter(({ key }) => /guest|ops/.test(key))).toEqual([]);
    await people.put({ ...expiring, number: 2 });
  });

  it.each(["store", "log"])("is limited in keys and in bytes, after a start from its %s", async (source) => {
    const client = await open(source);
    await expect(client.put("few/3", "")).rejects.toMatchObject(REJECTED);
    await expect(client.put("small/2", "x".repeat(600))).rejects.toMatchObject(REJECTED);
    await client.put("small/2", "x");
    await client.delete("few/1");
    await client.put("few/3", "");
  });

  it("has a backup that names its cluster, rejects another store, and is continued by its own", async () => {
    const directory = members.unpack("tenant", sample);
    const backupUrl = pathToFileURL(join(directory, "backup")).href;
    const bucket = await openBucket(parseBucketUrl(backupUrl), "member");
    const timelines = () => readSummaries(bucket, AbortSignal.timeout(30_000));
    const cluster = { digest: clusterDigest(BigInt(holds.data.clusterId) as ClusterId), peerUrls: [peerUrl("tenant")] };
    expect(await timelines()).toMatchObject([{ header: { cluster } }]);

    const otherDir = join(members.directory, "other");
    await members.stop(await members.start("other", otherDir));
    const warnings = warningsOf("HOLDFAST_BACKUP_FAILING");
    const starting = members.start("other", otherDir, { backupUrl }).then(() => "it serves");
    const rejection = eventually("the other store is rejected", () => warnings[0]);
    expect(await Promise.race([starting, rejection])).toContain("does not serve, because the backup belongs to another store");

    const { client } = await members.start("tenant", join(directory, "data"), { backupUrl });
    const { revision } = await client.put("by a later build", "");
    await eventually("the write is uploaded", async () => (await timelines()).some(({ newest }) => newest.revision >= revision));
    expect(await timelines()).toHaveLength(1);
  });
});
