/** The cluster record on mocks of the object stores that differ from S3. */
import { text } from "node:stream/consumers";
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from "vitest";
import type { ConditionalBucket } from "../../../src/add-ons/continuous-backup/bucket/bucket.ts";
import { warnIfRegional } from "../../../src/add-ons/continuous-backup/bucket/endpoint.ts";
import { signedForGoogle } from "../../../src/add-ons/continuous-backup/bucket/google-signature.ts";
import { openBucket } from "../../../src/add-ons/continuous-backup/bucket/open-bucket.ts";
import type { ClusterRecord } from "../../../src/add-ons/recovery/protocol/record.ts";
import { RecordStore } from "../../../src/add-ons/recovery/replica/record-store.ts";
import { silentLogger } from "../../../src/base/logger.ts";
import { systemClock } from "../../../src/base/system/clock.ts";
import { systemRandom } from "../../../src/base/system/random.ts";
import { parseBucketUrl } from "../../../src/config/backup-settings.ts";
import { type Behaviour, ConditionalStub, type Failure } from "./conditional-stub.ts";
import { S3_ENVIRONMENT } from "./s3-stub.ts";

const RECORD = {} as ClusterRecord;
const RECORD_KEY = "prefix/cluster-record";
const PROBE_KEY = "prefix/cluster-record-probe";
const DENIED: Failure = [403, "AccessDenied"];
const { signal } = new AbortController();

beforeEach(() => {
  for (const [name, value] of Object.entries(S3_ENVIRONMENT)) vi.stubEnv(name, value);
  // The SDK's random backoff would sometimes outlast a rate limit by itself.
  vi.stubEnv("AWS_MAX_ATTEMPTS", "1");
});
afterEach(() => void vi.unstubAllEnvs());

async function connect({ url }: ConditionalStub): Promise<{ bucket: ConditionalBucket; store: RecordStore }> {
  const bucket = await openBucket(parseBucketUrl(url), "member");
  onTestFinished(() => bucket.close());
  // Without timers, a slow machine cannot fail a request.
  const clock = { ...systemClock(), timer: () => ({ cancel: () => undefined }) };
  const store = new RecordStore(bucket, url, { clock, random: systemRandom() }, signal);
  return { bucket, store };
}

function sentBareEtag({ requests }: ConditionalStub): boolean {
  return requests.some(({ headers }) => headers["if-match"]?.startsWith('"') === false);
}

it.for<[string, Behaviour]>([
  ["S3", {}],
  ["a store that ignores a bare ETag", { bare: "ignores" }],
  ["Ceph", { quoted: "rejects" }],
  ["Ceph with a prefix policy", { quoted: "rejects", missing: DENIED }],
  ["Google Cloud Storage", { isGoogle: true }],
])("on %s, five processes probe concurrently, and one wins each swap", { timeout: 60_000 }, async ([, behaviour]) => {
  using stub = await ConditionalStub.start(behaviour);
  const { store: reader } = await connect(stub);
  const all = await Promise.all(Array.from({ length: 5 }, () => connect(stub)));
  expect(await Promise.all(all.map(({ store }) => store.isSupported()))).toEqual(all.map(() => true));
  for (const step of ["create", "replace"]) {
    const view = await reader.read();
    const results = await Promise.all(all.map(({ store }) => store.swap(view, RECORD)));
    const written = results.flatMap((result) => result?.version ?? []);
    expect(written, step).toEqual([(await reader.read()).version]);
  }
  const deleted = await reader.read();
  stub.objects.delete(RECORD_KEY);
  expect(await all[0]?.store.swap(deleted, RECORD)).toBeUndefined();
  expect(sentBareEtag(stub)).toBe(behaviour.quoted === "rejects");
});

describe("the probe", () => {
  it.each<Behaviour>([{ quoted: "ignores" }, { quoted: "rejects", bare: "ignores" }, { quoted: "rejects", bare: "rejects" }])(
    "fails for %j",
    async (behaviour) => {
      using stub = await ConditionalStub.start(behaviour);
      for (const { store } of [await connect(stub), await connect(stub)]) expect(await store.isSupported()).toBe(false);
    },
  );

  it.each(["honours", "rejects"] as const)("finds the form after lost races, if the store %s quotes", async (quoted) => {
    using stub = await ConditionalStub.start({ quoted });
    const { store } = await connect(stub);
    stub.intercept = ({ method }) => (method === "PUT" ? stub.write(PROBE_KEY) : undefined);
    await expect(store.isSupported()).rejects.toThrow("other processes keep changing");
    stub.intercept = undefined;
    expect([await store.isSupported(), sentBareEtag(stub)]).toEqual([true, quoted === "rejects"]);
  });

  it("keeps the quotes after transient conflicts", async () => {
    using stub = await ConditionalStub.start({});
    const { store } = await connect(stub);
    let left = 4;
    stub.intercept = ({ headers }) => ("if-match" in headers && left-- > 0 ? [409, "ConditionalRequestConflict"] : undefined);
    expect([await store.isSupported(), sentBareEtag(stub)]).toEqual([true, false]);
  });

  it.each(["GET", "PUT"])("reports that %s is denied in an empty bucket", async (denied) => {
    using stub = await ConditionalStub.start({});
    stub.intercept = ({ method }) => (method === denied ? DENIED : undefined);
    await expect((await connect(stub)).store.isSupported()).rejects.toThrow("AccessDenied");
  });
});

describe("a 403", () => {
  it("means a missing object if the listing lacks it", async () => {
    using stub = await ConditionalStub.start({ missing: DENIED });
    const { store, bucket } = await connect(stub);
    stub.write(PROBE_KEY);
    expect((await store.read()).version).toBeUndefined();
    await expect(text(bucket.get("folder/object", signal))).rejects.toThrow("folder/object is missing");
  });

  it("is no error if the object has just been created", async () => {
    using stub = await ConditionalStub.start({ missing: DENIED });
    stub.intercept = ({ method }) => (method === "LIST" ? stub.write(RECORD_KEY) : undefined);
    expect((await (await connect(stub)).store.read()).version).toBeDefined();
  });

  it.each(["has the object", "is denied", "is truncated"])("remains an error if the listing %s", async (listing) => {
    using stub = await ConditionalStub.start({ truncatesListings: listing === "is truncated" });
    const { store, bucket } = await connect(stub);
    stub.write(RECORD_KEY);
    const view = await store.read();
    stub.intercept = ({ method }) => (method !== "LIST" || listing === "is denied" ? DENIED : undefined);
    await expect(store.read()).rejects.toThrow("AccessDenied");
    await expect(store.swap(view, RECORD)).rejects.toThrow("AccessDenied");
    await expect(text(bucket.get("cluster-record", signal))).rejects.toThrow("AccessDenied");
  });
});

it.each<[string, boolean, Record<string, string>]>([
  ["versioning", true, { GET: "v1", PUT: "v1" }],
  ["no versioning", false, {}],
  ["suspended versioning", false, { GET: "null", PUT: "null" }],
  ["R2's IDs", false, { PUT: "v1" }],
])("with %s, keepsVersions is %s", async (_, keepsVersions, versionIds) => {
  using stub = await ConditionalStub.start({ versionIds });
  const { store, bucket } = await connect(stub);
  await store.isSupported();
  await store.swap(await store.read(), RECORD);
  expect(bucket.keepsVersions).toBe(keepsVersions);
});

it("requests global consistency in every request to a custom endpoint", async () => {
  using stub = await ConditionalStub.start({});
  const { store, bucket } = await connect(stub);
  await store.swap(await store.read(), RECORD);
  await bucket.list("", signal);
  const sent = stub.requests.map(({ method, headers }) => `${method} ${headers["x-tigris-consistent"]}`);
  expect(new Set(sent)).toEqual(new Set(["GET true", "PUT true", "LIST true"]));
});

it.each([
  ["s3://b?endpoint=https://fly.storage.tigris.dev", "", true],
  ["s3://b", "https://t3.storage.dev", true],
  ["s3://b?endpoint=https://minio.example.com", "https://t3.storage.dev", false],
  ["s3://b", "", false],
  ["file:///b", "https://t3.storage.dev", false],
])("%s with the endpoint variable %j causes a warning about regions: %s", (url, variable, isRegional) => {
  vi.stubEnv("AWS_ENDPOINT_URL_S3", variable);
  const warn = vi.fn();
  warnIfRegional(parseBucketUrl(url), { ...silentLogger, warn });
  expect(warn).toHaveBeenCalledTimes(Number(isRegional));
});

it.each(["GET", "PUT", "LIST"])("retries a %s after status 408", async (failing) => {
  vi.stubEnv("AWS_MAX_ATTEMPTS", "2");
  using stub = await ConditionalStub.start({ isGoogle: true });
  const { store, bucket } = await connect(stub);
  await store.isSupported();
  let left = 1;
  stub.intercept = ({ method }) => (method === failing && left-- > 0 ? [408, "Timeout"] : undefined);
  expect(await store.swap(await store.read(), RECORD)).toBeDefined();
  expect(await bucket.list("", signal)).toContain("cluster-record");
});

it("never sends an empty condition", async () => {
  using stub = await ConditionalStub.start({ bare: "ignores" });
  const { store } = await connect(stub);
  await store.isSupported();
  const probes = stub.requests.length;
  await store.swap({ record: undefined, version: "", staleMs: 0 }, RECORD);
  expect(stub.requests.slice(probes)).toEqual([]);
});

it("signs for Google like curl --aws-sigv4 goog:goog:auto:storage", () => {
  const headers = {
    host: "storage.test",
    "x-amz-date": "20270102T114341Z",
    "x-amz-content-sha256": "2d711642b726b04401627ca9fbac32f5c8530fb1903cc4db02258717921a4881",
  };
  const request = { method: "PUT", path: "/bucket/a%20b/cluster-record", query: { "x-id": "PutObject" }, headers };
  const signed = signedForGoogle(
    request,
    { "x-goog-if-generation-match": "7" },
    { accessKeyId: "test-key", secretAccessKey: "test-secret" },
  );
  expect(signed.query).toEqual({});
  expect(signed.headers.authorization?.split(", ")).toEqual([
    "GOOG4-HMAC-SHA256 Credential=test-key/20270102/auto/storage/goog4_request",
    "SignedHeaders=host;x-goog-content-sha256;x-goog-date;x-goog-if-generation-match",
    "Signature=396b1b0f68cc5702e9505527070153a4bab998629bb0dff7e517cbaaf3eec162",
  ]);
});
