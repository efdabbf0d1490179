/** The backup on a real S3 server. */
import { randomBytes } from "node:crypto";
import { Readable } from "node:stream";
import { text } from "node:stream/consumers";
import { afterAll, beforeAll, beforeEach, describe, expect, it, vi } from "vitest";
import { openBucket } from "../../../src/add-ons/continuous-backup/bucket/open-bucket.ts";
import { parseBucketUrl } from "../../../src/config/backup-settings.ts";
import { put } from "../../support/cluster.ts";
import { eventually } from "../../support/waiting.ts";
import { S3_ENVIRONMENT } from "./s3-stub.ts";
import { type S3Server, SEAWEEDFS, SEAWEEDFS_MISSING, startSeaweedfs } from "./seaweedfs.ts";
import { archived, backup, rangesOf, Site, stateOfMember } from "./support.ts";

describe("a backup in S3", { timeout: 300_000 }, () => {
  let site: Site;
  let s3: S3Server;

  beforeEach(({ skip }) => skip(SEAWEEDFS === undefined, SEAWEEDFS_MISSING));
  beforeAll(async () => {
    if (SEAWEEDFS === undefined) return;
    for (const [name, value] of Object.entries(S3_ENVIRONMENT)) vi.stubEnv(name, value);
    site = new Site();
    s3 = await startSeaweedfs(SEAWEEDFS, site.path("s3"));
  }, 300_000);
  afterAll(async () => {
    await s3?.[Symbol.asyncDispose]();
    await site?.[Symbol.asyncDispose]();
    vi.unstubAllEnvs();
  });

  it("restores an encrypted snapshot of several parts, and changes made while the server hung", async () => {
    const backupUrl = s3.url("large/cluster");
    const recipient = (await backup("keygen", site.path("key"))).stdout.trim();
    const unprotected = await site.start("large", { backupUrl: "" });
    for (let i = 0; i < 20; i++) await unprotected.client.put(`random/${i}`, randomBytes(1_000_000));
    await unprotected.close();
    const member = await site.start("large", { backupUrl, backupRecipient: [recipient] });
    await eventually("the snapshot is uploaded", () => member.server.backupStatus?.lastSnapshotMs, 120_000);
    await eventually("all tasks have succeeded", () => member.server.backupStatus?.failing === false, 120_000);
    s3.process.signal("SIGSTOP");
    await put(member, "during", "the outage");
    await eventually("the timeout is reported", () => member.server.backupStatus?.failing);
    expect(member.server.backupStatus?.lastError?.message).toContain("no response within");
    expect(member.server.backupStatus?.lagMs).toBeGreaterThan(5000);
    s3.process.signal("SIGCONT");
    await archived(member);
    expect(await rangesOf(backupUrl)).toMatchObject([{ fromRevision: 21, toRevision: 22 }]);
    expect(await site.restored(["--identity", site.path("key")], backupUrl)).toEqual(await stateOfMember(member));
    expect(await backup("verify", backupUrl, "--identity", site.path("key"))).toMatchObject({ status: 0 });
    await member.close();
  });

  it("lists more than one page, resumes a download, and deletes", async () => {
    const bucket = await openBucket(parseBucketUrl(s3.url("pages")), "tool");
    const { signal } = new AbortController();
    const names = Array.from({ length: 1010 }, (_, i) => `object-${i}`);
    for (let at = 0; at < names.length; at += 10) {
      await Promise.all(names.slice(at, at + 10).map((name) => bucket.put(`folder/${name}`, Readable.from([Buffer.from(name)]), signal)));
    }
    expect(await text(bucket.get("folder/object-7", signal, 6))).toBe("-7");
    await bucket.remove("folder/object-0", signal);
    await expect(text(bucket.get("folder/object-0", signal))).rejects.toThrow("folder/object-0 is missing");
    expect(await bucket.list("", signal)).toEqual(["folder"]);
    expect((await bucket.list("folder/", signal)).sort()).toEqual(names.slice(1).sort());
    bucket.close();
  });

  it("names a missing bucket and wrong credentials", async () => {
    expect((await backup("list", `s3://absent?endpoint=${s3.endpoint}`)).stderr).toMatch(
      /cannot list s3:\/\/absent.*bucket does not exist/,
    );
    vi.stubEnv("AWS_SECRET_ACCESS_KEY", "wrong");
    expect((await backup("list", s3.url("large"))).stderr).toMatch(/cannot list s3:\/\/backups.*signature/);
  });
});
