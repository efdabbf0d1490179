import { expect, it } from "vitest";
import { parseBucketUrl } from "./backup-settings.ts";
import { resolveConfig } from "./config.ts";

it.each([
  ["s3://bucket", { bucket: "bucket", prefix: "", endpoint: undefined }],
  ["s3://bucket//a%20b/c/", { prefix: "a b/c/" }],
  ["s3://b/p?endpoint=http://minio:9000&region=r&force-path-style=false", { endpoint: "http://minio:9000", region: "r", pathStyle: false }],
  ["file:///var/a%20b", { directory: "/var/a b" }],
])("parses the backup URL %s", (url, expected) => {
  expect(parseBucketUrl(url)).toMatchObject(expected);
});

it.each([
  [{ backupUrl: "/var/backup" }, "neither file:///absolute/directory nor s3://bucket/prefix"],
  [{ backupUrl: "file://relative/backup" }, "neither"],
  [{ backupUrl: "s3://bucket/%zz" }, "neither"],
  [{ backupUrl: "s3://bucket?endpont=x" }, 'unknown parameter "endpont"'],
  [{ backupUrl: "s3://bucket?endpoint=minio:9000" }, "starts with https://"],
  [{ backupUrl: "s3://key:SE/CRET@bucket" }, /^(?!.*CRET@).*must not contain credentials/s],
  [{ backupUrl: "https://key:SECRET1@minio/bucket" }, /^(?!.*SECRET1).*must not contain credentials/s],
  [{ backupRecipient: ["AGE-SECRET-KEY-1ABC"] }, /^(?!.*1ABC).*takes public keys/s],
  [{ backupUrl: "s3://bucket/app&endpoint=http://minio:9000" }, '"endpoint" is not a parameter here'],
  [{ backupUrl: "s3://bucket/app?region=r?endpoint=http://minio:9000" }, '"endpoint" is not a parameter here'],
  [{ backupUrl: "file:///srv/data/backup", dataDir: "/srv/data/" }, "inside the data directory"],
  [{ backupUrl: "file:///srv/data/", dataDir: "/srv/other/../data" }, "inside the data directory"],
  [{ backupSnapshotInterval: 0 }, "greater than 0"],
])("rejects %j", (config, message) => {
  expect(() => resolveConfig(config)).toThrow(message);
});

it('takes "none" for the removal of the backup', () => {
  expect(resolveConfig({ backupUrl: "none" })).toMatchObject({ backup: undefined, record: undefined, server: { backupUrl: "none" } });
  expect(() => resolveConfig({ backupUrl: "none", failover: true })).toThrow("--failover needs --backup-url");
});

it.each([
  [{ backupRestore: "auto" }, /backupRestore no longer exists.*holdfastutl init/],
  [{ backupAdopt: "cluster-00000000" }, /backupAdopt no longer exists.*--take-over/],
])("rejects the removed option %j with its step", (config, message) => {
  expect(() => resolveConfig({ backupUrl: "s3://bucket", ...config })).toThrow(message);
});

it("accepts a backup beside the data directory", () => {
  expect(resolveConfig({ backupUrl: "file:///srv/data-backup", dataDir: "/srv/data" }).backup).toBeDefined();
});
