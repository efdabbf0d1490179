/** S3 may send short or empty pages, for example in a versioned bucket with many delete markers. */
import { createServer } from "node:http";
import { afterEach, expect, it, onTestFinished, vi } from "vitest";
import { openBucket } from "../../../src/add-ons/continuous-backup/bucket/open-bucket.ts";
import { TimedBucket } from "../../../src/add-ons/continuous-backup/bucket/timed-bucket.ts";
import { parseBucketUrl } from "../../../src/config/backup-settings.ts";
import { listening } from "../../support/free-ports.ts";
import { ManualClock } from "../../support/manual-clock.ts";
import { S3_ENVIRONMENT } from "./s3-stub.ts";

afterEach(() => void vi.unstubAllEnvs());

/** Lists a bucket that takes three seconds of virtual time for each page. */
async function listWith(nextToken: (token: number) => number | undefined): Promise<string[]> {
  for (const [name, value] of Object.entries(S3_ENVIRONMENT)) vi.stubEnv(name, value);
  const clock = new ManualClock();
  const server = createServer(({ url = "" }, response) => {
    clock.advance(3000);
    const next = nextToken(Number(new URL(url, "http://stub").searchParams.get("continuation-token")));
    const more = `<IsTruncated>true</IsTruncated><NextContinuationToken>${next}</NextContinuationToken>`;
    response.end(`<ListBucketResult>${next === undefined ? "<Contents><Key>prefix/last</Key></Contents>" : more}</ListBucketResult>`);
  });
  const url = `s3://bucket/prefix?endpoint=http://127.0.0.1:${await listening(server)}`;
  const bucket = new TimedBucket(await openBucket(parseBucketUrl(url), "tool"), url, clock);
  onTestFinished(() => {
    bucket.close();
    server.close().closeAllConnections();
  });
  return bucket.list("", new AbortController().signal);
}

it("gives each page of a listing its own deadline", async () => {
  expect(await listWith((token) => (token < 20 ? token + 1 : undefined))).toEqual(["last"]);
});

it("ends a listing that repeats one page", async () => {
  await expect(listWith(() => 1)).rejects.toThrow("no response within 10 s");
});
