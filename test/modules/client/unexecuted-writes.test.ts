/** A write that was certainly not executed is sent again, and no other write is. */
import dns from "node:dns";
import { once } from "node:events";
import { createServer as createHttpServer, type ServerResponse } from "node:http";
import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import * as api from "../../../src/api/index.ts";
import { clientOver } from "../../../src/client/client.ts";
import { grpc } from "../../../src/client/grpc/index.ts";
import { createClient, EtcdError, httpJson, mayHaveHappened, type Transport } from "../../../src/client/index.ts";
import { startTestEtcd } from "../../../src/testing/index.ts";
import { TestAuthority } from "../../support/certificates.ts";
import { freePorts } from "../../support/free-ports.ts";
import { Program } from "../../support/program.ts";
import { secureMember } from "../tls/support.ts";
import { failureOf } from "./support.ts";

const TRANSPORTS = [
  ["HTTP/JSON", httpJson],
  ["gRPC", grpc],
] as const;

async function portOf(server: Server): Promise<number> {
  await once(server.listen({ port: 0, host: "127.0.0.1", backlog: 1024 }), "listening");
  onTestFinished(() => void server.close());
  return (server.address() as AddressInfo).port;
}

/** A port that ignores connections, because its process is blocked and its backlog is full. */
async function silentPort(): Promise<number> {
  const block = "console.log(this.address().port); Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 60000); process.exit()";
  const listen = `require("node:net").createServer().listen({ port: 0, host: "127.0.0.2", backlog: 1 }, function () { ${block} })`;
  const program = new Program([process.execPath, "-e", listen], { env: {} });
  onTestFinished(() => program.kill());
  await program.says(/\n/);
  const port = Number(program.stdout);
  const sockets = [1, 2].map((): Socket => connect(port, "127.0.0.2").on("error", () => undefined));
  onTestFinished(() => sockets.forEach((socket) => void socket.destroy()));
  await Promise.all(sockets.map((socket) => once(socket, "connect")));
  return port;
}

describe.each(TRANSPORTS)("over %s", (_, transport) => {
  it("a write fails over from a name with a silent and a refusing address", async () => {
    await using etcd = await startTestEtcd({ listen: true });
    const port = await silentPort();
    const addresses = ["127.0.0.2", "127.0.0.3"].map((address) => ({ address, family: 4 }));
    const lookup = vi.spyOn(dns, "lookup").mockImplementation(((_host: string, _options: object, done: () => void) => {
      process.nextTick(done, null, addresses);
    }) as typeof dns.lookup);
    onTestFinished(() => lookup.mockRestore());
    await using client = createClient({ endpoints: [`http://localhost:${port}`, ...etcd.endpoints], transport: transport() });
    await Promise.all([client.put("k", "1"), client.put("k", "2")]);
    expect((await etcd.client.get("k"))?.version).toBe(2);
  });

  it("a write fails over from a connection that ends in the TLS handshake", async () => {
    await using etcd = await startTestEtcd({ listen: true });
    const port = await portOf(createServer((socket) => socket.once("data", () => socket.resetAndDestroy())));
    await using client = createClient({ endpoints: [`https://127.0.0.1:${port}`, ...etcd.endpoints], transport: transport() });
    await Promise.all([client.put("k", "1"), client.put("k", "2")]);
    expect((await etcd.client.get("k"))?.version).toBe(2);
  });
});

// The HTTP gateway rejects a certificate that names a user.
it("a certificate's user writes exactly once while roles change", async () => {
  const authority = new TestAuthority();
  const { cert, key } = authority.issue();
  await using member = await secureMember({ certFile: cert, keyFile: key, trustedCaFile: authority.ca, clientCertAuth: true });
  const { client: admin, services } = member.server;
  await admin.auth.addUser("root", "unused");
  await admin.auth.grantRole("root", "root");
  await admin.auth.enable();
  const own = authority.issue({ commonName: "root" });
  let rejections = 0;
  const counting = around(grpc(), (attempt) =>
    attempt().catch((error: unknown) => {
      if (EtcdError.is(error) && error.reason === "auth-old-revision") rejections += 1;
      throw error;
    }),
  );
  await using client = createClient({
    endpoints: [member.url],
    transport: counting,
    tls: { ca: authority.ca, cert: own.cert, key: own.key },
  });
  let roles = 0;
  const addRoles = async (): Promise<void> => {
    while (rejections < 4 && roles < 20_000) {
      roles += 1;
      await services.auth.roleAdd(api.AuthRoleAddRequest.create({ name: `role-${roles}` }), { commonName: "root" });
    }
  };
  await client.put("k", "v");
  const adding = Promise.all([addRoles(), addRoles(), addRoles()]);
  let writes = 1;
  try {
    for (; rejections < 4 && roles < 20_000; writes += 1) await client.put("k", "v");
    expect([rejections >= 4, (await client.get("k"))?.version]).toEqual([true, writes]);
  } finally {
    rejections = 4;
    await adding;
  }
});

/** `transport`, with `wrap` around each attempt of a put. */
function around(transport: Transport, wrap: <Response>(attempt: () => Promise<Response>) => Promise<Response>): Transport {
  return {
    local: false,
    connect(endpoint, tls) {
      const channel = transport.connect(endpoint, tls);
      const unary = channel.unary.bind(channel);
      channel.unary = (method, request, context) =>
        method.name === "Put" ? wrap(() => unary(method, request, context)) : unary(method, request, context);
      return channel;
    },
  };
}

it.each([
  ["a password outlasts several changes", { credentials: { username: "a", password: "b" } }, {}, undefined, 5],
  ["a forwarded token is its owner's to replace", {}, { token: "old" }, undefined, 1],
  ['retry: "never" makes one attempt', {}, {}, "never", 1],
] as const)("with an old auth revision, %s", async (_, options, internal, retry, expected) => {
  await using etcd = await startTestEtcd({ listen: true });
  let attempts = 0;
  const transport = around(httpJson(), (attempt) => {
    attempts += 1;
    return attempts < 5 ? Promise.reject(api.rpcError("auth-old-revision")) : attempt();
  });
  await using client = clientOver({ endpoints: etcd.endpoints, transport, ...options }, internal);
  const [{ status }] = await Promise.allSettled([client.put("k", "v", { retry })]);
  expect([attempts, status]).toEqual([expected, expected === 5 ? "fulfilled" : "rejected"]);
});

describe("the errors of Deno's fetch", () => {
  /** The texts are those of Deno 2.9. */
  const failureWith = async (message: string): ReturnType<typeof failureOf> => {
    const fetch = (): Promise<never> => Promise.reject(new TypeError("fetch failed", { cause: new Error(message) }));
    await using client = createClient({ endpoints: [`https://127.0.0.1:${await freePorts(1)}`], transport: httpJson({ fetch }) });
    return await failureOf(client.put("k", "v", { retry: "never" }));
  };
  const CONNECT = "error sending request for url (https://localhost:2379/): client error (Connect): ";

  it.each([
    [`${CONNECT}tcp connect error: Connection refused (os error 111)`, { reason: "unavailable" }, false],
    [`${CONNECT}Connection reset by peer (os error 104)`, { reason: "unavailable" }, false],
    [`${CONNECT}invalid peer certificate: UnknownIssuer`, { reason: "certificate-refused", refusedBy: "client" }, false],
    ["received fatal alert: CertificateRequired", { reason: "certificate-refused", refusedBy: "server" }, false],
    ["received fatal alert: BadRecordMac", { reason: "unavailable" }, true],
    ["Connection reset by peer (os error 104)", { reason: "unavailable" }, true],
  ])("%s", async (message, expected, isUncertain) => {
    const error = await failureWith(message);
    expect(error).toMatchObject({ ...expected, message: expect.stringContaining(message) });
    expect(mayHaveHappened(error)).toBe(isUncertain);
  });
});

it("a burst of HTTP calls reuses the connections of the previous burst", async () => {
  const size = 300;
  let connections = 0;
  const held: ServerResponse[] = [];
  // It responds only when all calls have arrived, so each has its own connection.
  const server = createHttpServer((_, response) => {
    if (held.push(response) === size) for (const one of held.splice(0)) one.end("{}");
  }).on("connection", () => {
    connections += 1;
  });
  await using client = createClient({ endpoints: [`http://127.0.0.1:${await portOf(server)}`] });
  for (const _ of [1, 2]) await Promise.all(Array.from({ length: size }, () => client.get("k")));
  expect(connections).toBe(size);
});
