/** What S3 deployments require of the client, against a server that the test controls. */

import { execFile } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { get } from "node:https";
import { type AddressInfo, createServer as createTcpServer } from "node:net";
import { promisify } from "node:util";
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from "vitest";
import { httpsAgentOf } from "../../../src/add-ons/continuous-backup/bucket/https-agent.ts";
import { openS3Bucket } from "../../../src/add-ons/continuous-backup/bucket/s3-bucket.ts";
import { put } from "../../support/cluster.ts";
import { listening } from "../../support/free-ports.ts";
import { S3_ENVIRONMENT, startS3Stub } from "./s3-stub.ts";
import { archived, backup, Site } from "./support.ts";

beforeEach(() => {
  for (const [name, value] of Object.entries(S3_ENVIRONMENT)) vi.stubEnv(name, value);
});
afterEach(() => void vi.unstubAllEnvs());

it("sends the MD5 that Object Lock needs, and restores through an outage", async () => {
  using s3 = await startS3Stub();
  await using site = new Site();
  s3.reject = ({ method, headers }, body) =>
    method === "PUT" && headers["content-md5"] !== createHash("md5").update(body).digest("base64") ? 400 : undefined;
  const member = await site.start("data", { backupUrl: s3.url });
  await put(member, "key", "");
  await archived(member);
  await member.close();
  let left = 15;
  s3.reject = ({ url }) => (url?.includes(".snapshot") === true && left-- > 0 ? 503 : undefined);
  expect((await site.restored([], s3.url)).revision).toBe(2);
});

it("accepts a 404 for the deletion of a missing object, but no other error", async () => {
  using s3 = await startS3Stub();
  const endpoint = new URL(s3.url).searchParams.get("endpoint") as string;
  const bucket = await openS3Bucket({ kind: "s3", url: s3.url, bucket: "bucket", prefix: "", endpoint, region: "test", pathStyle: true });
  onTestFinished(() => bucket.close());
  const { signal } = new AbortController();
  s3.reject = () => 404;
  await bucket.remove("gone", signal);
  s3.reject = () => 403;
  await expect(bucket.remove("kept", signal)).rejects.toThrow();
});

it("reads a rotated credentials file, and warns if it must close without an upload", async () => {
  using s3 = await startS3Stub();
  await using site = new Site();
  vi.stubEnv("AWS_ACCESS_KEY_ID", undefined).stubEnv("AWS_SHARED_CREDENTIALS_FILE", site.path("keys"));
  const rotate = (id: string): void => {
    writeFileSync(site.path("keys"), `[default]\naws_access_key_id=${id}\naws_secret_access_key=secret\n`);
    s3.reject = ({ headers }) => (headers.authorization?.includes(`=${id}/`) === true ? undefined : 403);
  };
  rotate("first");
  const member = await site.start("data", { backupUrl: s3.url });
  await archived(member);
  rotate("second");
  await put(member, "key", "");
  await archived(member);
  s3.reject = () => 403;
  await put(member, "key", "");
  await member.close();
  expect(site.reports.at(-1)).toContain("stops before its last changes are in the backup");
});

it("connects through HTTPS_PROXY, except to the hosts in NO_PROXY", async () => {
  const targets: string[] = [];
  await using proxy = createServer().on("connect", ({ url = "" }, socket) => {
    targets.push(url);
    socket.end("HTTP/1.1 403 Forbidden\r\n\r\n");
  });
  const address = `127.0.0.1:${await listening(proxy)}`;
  for (const name of Object.keys(process.env)) if (/proxy$/i.test(name)) vi.stubEnv(name, undefined);
  for (const [url, except] of [
    [`http://user:password@${address}`, "127.0.0.0/8"],
    [address, ""],
    [address, "127.0.0.1"],
  ]) {
    vi.stubEnv("HTTPS_PROXY", url).stubEnv("NO_PROXY", except);
    const { stderr } = await backup("list", `s3://bucket?endpoint=https://${address}`);
    expect([...new Set(targets.splice(0))]).toEqual(except === "127.0.0.1" ? [] : [address]);
    expect(stderr.includes(`the proxy http://${address}; to connect directly, add 127.0.0.1 to NO_PROXY`), stderr).toBe(
      except !== "127.0.0.1",
    );
    expect(stderr).not.toContain("password");
  }
  // Node would connect directly.
  vi.stubEnv("HTTPS_PROXY", `socks5://${address}`);
  expect((await backup("list", `s3://bucket?endpoint=https://${address}`)).stderr).toContain("HTTPS_PROXY is not an http");
});

it("closes a tunnel whose TLS handshake stalls, but not a quiet direct connection", { timeout: 60_000 }, async () => {
  await using proxy = createServer().on("connect", (_request, socket) => {
    socket.on("end", () => socket.end()).resume();
    socket.write("HTTP/1.1 200 OK\r\n\r\n");
  });
  await using silent = createTcpServer((socket) => socket.resume());
  await once(silent.listen(0, "127.0.0.1"), "listening");
  const url = `https://127.0.0.1:${(silent.address() as AddressInfo).port}`;
  vi.stubEnv("https_proxy", `127.0.0.1:${await listening(proxy)}`);
  const request = (except: string) => {
    vi.stubEnv("no_proxy", except);
    return get(url, { agent: httpsAgentOf({}) });
  };
  const direct = request("127.0.0.1").on("error", () => undefined);
  const [error] = await once(request("other.test"), "error");
  const wasClosed = direct.socket?.destroyed;
  direct.destroy();
  expect(error.message).toContain("the tunnel timed out (through the proxy");
  expect(wasClosed).toBe(false);
});

it("uploads for a user without HOME and a passwd entry, and leaves HOME alone for others", async () => {
  using s3 = await startS3Stub();
  const address = { kind: "s3", bucket: "bucket", prefix: "", endpoint: new URL(s3.url).searchParams.get("endpoint") };
  // The SDK caches the home directory, so this needs a new process.
  const script = `
    import assert from "node:assert";
    import { syncBuiltinESMExports } from "node:module";
    import os from "node:os";
    os.homedir = () => process.env.HOME ?? (process.argv[1] === "known" ? "/from-passwd" : assert.fail("no passwd entry"));
    syncBuiltinESMExports();
    const { openS3Bucket } = await import("${new URL("../../../src/add-ons/continuous-backup/bucket/s3-bucket.ts", import.meta.url)}");
    const bucket = await openS3Bucket(${JSON.stringify(address)});
    await bucket.put(process.argv[1], new Blob([process.env.HOME ?? "unset"]).stream(), new AbortController().signal);
    bucket.close();`;
  for (const user of ["unknown", "known"]) {
    await promisify(execFile)(process.execPath, ["--input-type=module", "-e", script, user], { env: S3_ENVIRONMENT });
  }
  expect([...s3.objects.values()].map(String)).toEqual(["/", "unset"]);
});
