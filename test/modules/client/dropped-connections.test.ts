/** A load balancer forgets its connections without closing them. New connections work. */
import { mkdtempDisposableSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { it } from "vitest";
import { createClient } from "../../../src/client/index.ts";
import { startTestEtcd } from "../../../src/testing/index.ts";
import { TestAuthority } from "../../support/certificates.ts";
import { Program } from "../../support/program.ts";
import { TcpProxy } from "../../support/tcp-proxy.ts";
import { secureMember } from "../tls/support.ts";

const CHILD = join(import.meta.dirname, "dropped-connections-child.ts");
const authority = new TestAuthority();

it.concurrent.for([
  ["HTTP/JSON", "http"],
  ["HTTP/JSON", "https"],
  ["gRPC", "http"],
  ["gRPC", "https"],
] as const)("calls and watches recover with %s over %s", { timeout: 120_000 }, async ([transport, scheme], { expect, onTestFinished }) => {
  using directory = mkdtempDisposableSync(join(tmpdir(), "holdfast-dropped-"));
  const ca = join(directory.path, "ca.pem");
  writeFileSync(ca, authority.ca);
  const { cert, key } = authority.issue();
  await using member = await secureMember({ listenClientUrls: `${scheme}://127.0.0.1:0`, certFile: cert, keyFile: key });
  await using balancer = await TcpProxy.to(member.url);
  const command = [process.execPath, CHILD, balancer.url.replace("http", scheme), transport] as const;
  const client = new Program(command, { env: { NODE_EXTRA_CA_CERTS: ca } });
  onTestFinished(async () => void (await client.kill()));
  await client.prints("connected", 60_000);
  balancer.abandon();
  client.endInput();
  await client.prints("watched", 45_000);
  expect(client.stdout).toBe("connected\nwatched key\n");
});

it.concurrent("an HTTP write goes to another endpoint if no connection is established", { timeout: 60_000 }, async ({ expect }) => {
  await using etcd = await startTestEtcd({ listen: true });
  await using silent = await TcpProxy.to(etcd.endpoints[0] as string);
  silent.freeze();
  await using client = createClient({ endpoints: [silent.url.replace("http", "https"), ...etcd.endpoints] });
  await Promise.all(["a", "b"].map((key) => client.put(key, "value", { timeoutMs: 50_000 })));
  expect(silent.connections).toBeGreaterThan(0);
});
