/**
 * The client over TLS: certificates given once for either way, and errors that say what is wrong
 * with one.
 */
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { grpc } from "../../../src/client/grpc/index.ts";
import { CertificateError, type ClientTls, createClient, type EtcdClient, httpJson, type Transport } from "../../../src/client/index.ts";
import { TestAuthority } from "../../support/certificates.ts";
import { failureOf } from "../client/support.ts";
import { type SecureMember, secureMember } from "./support.ts";

const authority = new TestAuthority();
const { ca } = authority;
const own = authority.issue({ hosts: ["localhost", "127.0.0.1", "member.example"] });
let open: SecureMember;
let strict: SecureMember;

beforeAll(async () => {
  const files = { certFile: own.cert, keyFile: own.key };
  open = await secureMember(files);
  strict = await secureMember({ ...files, trustedCaFile: ca });
});

afterAll(async () => {
  await open[Symbol.asyncDispose]();
  await strict[Symbol.asyncDispose]();
});

async function refusal(call: Promise<unknown>): Promise<CertificateError> {
  const error: unknown = await call.then(
    () => "it did not fail",
    (reason) => reason,
  );
  expect(error).toBeInstanceOf(CertificateError);
  return error as CertificateError;
}

describe.each<[string, () => Transport]>([
  ["gRPC", grpc],
  ["HTTP/JSON", httpJson],
])("a client over %s", (name, transport) => {
  const connect = (tls: ClientTls | undefined, ...endpoints: readonly string[]): EtcdClient =>
    createClient({ endpoints, transport: transport(), tls });

  it("trusts the configured CAs, presents its certificate, and watches", async () => {
    const { cert, key } = authority.issue({ hosts: [], uses: ["client"] });
    await using client = connect({ ca, cert, key }, strict.url);
    const watch = client.watch(name);
    await watch.ready;
    await client.put(name, "1");
    expect((await watch.next()).value?.events).toMatchObject([{ type: "put", key: name }]);
    expect((await client.get(name))?.value).toBe("1");
    const lease = await client.lease({ ttlSeconds: 10 });
    await lease.close();
  });

  it("reports a certificate problem immediately", async () => {
    await using stranger = connect({}, open.url);
    const unknown = await refusal(stranger.get("a"));
    expect(unknown).toMatchObject({ reason: "certificate-refused", endpoint: open.url, refusedBy: "client" });
    expect(unknown.message).toMatch(/the certificate of the server is not trusted: .*certificate/);
    // A write, too; and what would otherwise go on for ever.
    await refusal(stranger.put("a", "1"));
    await refusal(stranger.watch("a").next());

    await using misnamed = connect({ ca, serverName: "elsewhere.example" }, open.url);
    expect((await refusal(misnamed.get("a"))).message).toContain("elsewhere.example");
    await using named = connect({ ca, serverName: "member.example" }, open.url);
    await named.get("a");
    await using careless = connect({ rejectUnauthorized: false }, open.url);
    await careless.get("a");

    if (name === "gRPC") {
      const { cert, key } = new TestAuthority("foreign").issue();
      await using foreign = connect({ ca, cert, key }, strict.url);
      const error = await failureOf(foreign.get("a", { retry: "never" }));
      expect([error.reason, error.message]).toEqual([
        "unavailable",
        expect.stringContaining("maybe the server did not accept the client's certificate"),
      ]);
    }
    await using nobody = connect({ ca }, strict.url);
    expect(await refusal(nobody.get("a"))).toMatchObject({ refusedBy: "server" });
  });

  it("continues with the members whose certificates are right", async () => {
    const other = new TestAuthority("other").issue();
    await using wrong = await secureMember({ certFile: other.cert, keyFile: other.key });
    await using client = connect({ ca }, wrong.url, open.url);
    for (let i = 0; i < 4; i += 1) await client.put("b", String(i));
    const watch = client.watch("b");
    await watch.ready;
    await client.put("b", "last");
    expect((await watch.next()).value?.events).toHaveLength(1);
  });
});

it("certificate errors are also reported through the platform's `fetch`", async () => {
  await using client = createClient({ endpoints: [open.url], transport: httpJson({ fetch }) });
  expect(await refusal(client.get("a"))).toMatchObject({ refusedBy: "client" });
});
