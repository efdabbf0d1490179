/** The TCP gateway: what is passed on, which member gets it, and the command around it. */

import { getServers, setServers } from "node:dns/promises";
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";
import { buffer } from "node:stream/consumers";
import { describe, expect, it } from "vitest";
import { seededRandom } from "../../../src/base/random.ts";
import { runProxy } from "../../../src/cli/proxy/tool.ts";
import { Gateway, type GatewayTarget } from "../../../src/proxy/index.ts";
import { startDnsServer } from "../../support/dns-server.ts";
import { ManualClock } from "../../support/manual-clock.ts";
import { eventually } from "../../support/waiting.ts";
import { perform } from "../cli/stage.ts";
import { type LoggedLine, recordingLogger } from "../tls/support.ts";

interface Member extends AsyncDisposable {
  readonly target: GatewayTarget;
  readonly sockets: ReadonlySet<Socket>;
}

async function member(serve: (socket: Socket) => void, port = 0): Promise<Member> {
  const sockets = new Set<Socket>();
  const server: Server = createServer({ allowHalfOpen: true }, (socket) => {
    sockets.add(socket);
    socket.on("error", () => undefined).on("close", () => sockets.delete(socket));
    serve(socket);
  });
  server.listen(port, "127.0.0.1");
  await once(server, "listening");
  return {
    target: { host: "127.0.0.1", port: (server.address() as AddressInfo).port, priority: 0, weight: 0 },
    sockets,
    async [Symbol.asyncDispose]() {
      const closed = once(server, "close");
      server.close();
      for (const socket of sockets) socket.destroy();
      await closed;
    },
  };
}

/** Says who it is and ends. */
const named = (name: string) => (socket: Socket) => void socket.resume().end(name);

/** With everything that was said, when it has been said. */
function answering(socket: Socket): void {
  const said: Buffer[] = [];
  socket.on("data", (chunk: Buffer) => said.push(chunk)).on("end", () => socket.end(Buffer.concat(said)));
}

/** Until the other side ends. */
const listening = (socket: Socket): void => void socket.resume().on("end", () => socket.end());

async function gatewayTo(targets: readonly GatewayTarget[], connectionsMax = 100) {
  const clock = new ManualClock();
  const lines: LoggedLine[] = [];
  const gateway = new Gateway({
    ...{ address: { kind: "tcp", host: "127.0.0.1", port: 0 }, targets, retryDelayMs: 60_000, connectionsMax },
    ...{ clock, random: seededRandom(1), logger: recordingLogger(lines) },
  });
  await gateway.listen();
  const open = (): Socket => connect({ port: gateway.port, host: "127.0.0.1", allowHalfOpen: true });
  return {
    ...{ gateway, clock, lines, open },
    ask: async (): Promise<string> => (await buffer(open().end())).toString(),
    [Symbol.asyncDispose]: () => gateway.close(),
  };
}

describe("the gateway", () => {
  it("forwards all data in both directions, also after a half-close", async () => {
    await using echo = await member(answering);
    await using way = await gatewayTo([echo.target]);
    const sent = Buffer.alloc(8 * 1024 * 1024, "0123456789abcdef0");
    const client = way.open();
    client.end(sent);
    expect((await buffer(client)).equals(sent)).toBe(true);
  });

  it("leads to another member when one cannot be reached, and tries that one again after the delay", async () => {
    const gone = await member(named("gone"));
    const { target } = gone;
    await gone[Symbol.asyncDispose]();
    await using there = await member(named("there"));
    await using way = await gatewayTo([target, there.target]);
    expect([await way.ask(), await way.ask(), await way.ask()]).toEqual(["there", "there", "there"]);
    const told = (message: string): number => way.lines.filter((line) => line.message === message).length;
    expect(told("deactivated endpoint")).toBe(1);

    way.clock.advance(60_000);
    await eventually(() => told("failed to activate endpoint (stay inactive for another interval)") === 1);
    await using back = await member(named("back"), target.port);
    expect([await way.ask(), await way.ask()]).toEqual(["there", "there"]);
    way.clock.advance(60_000);
    await eventually(() => told("activated") === 1);
    expect([await way.ask(), await way.ask()].sort()).toEqual(["back", "there"]);
    expect(back.target.port).toBe(target.port);
  });

  it("ends a client's connection when no member can be reached", async () => {
    const gone = await member(named("gone"));
    await gone[Symbol.asyncDispose]();
    await using way = await gatewayTo([gone.target]);
    expect(await way.ask()).toBe("");
  });

  it("limits the number of clients, and admits the next when one disconnects", async () => {
    await using silent = await member(listening);
    await using way = await gatewayTo([silent.target], 2);
    const clients = [way.open(), way.open(), way.open()];
    await Promise.all(clients.map((client) => once(client, "connect")));
    await eventually(() => silent.sockets.size === 2);
    clients[0]?.destroy();
    clients[1]?.destroy();
    await eventually(() => silent.sockets.size === 1);
    clients[2]?.destroy();
    await eventually(() => silent.sockets.size === 0);
  });

  it("ends with everything it has open", async () => {
    await using silent = await member(listening);
    const way = await gatewayTo([silent.target]);
    const client = way.open().resume();
    await eventually(() => silent.sockets.size === 1);
    const closed = once(client, "close");
    client.on("end", () => client.end()).on("error", () => undefined);
    await way.gateway.close();
    await closed;
    await eventually(() => silent.sockets.size === 0);
    expect(way.clock.pending).toBe(0);
  });
});

describe("holdfast gateway", () => {
  // All seen on etcd 3.7.1, which writes these lines to its output.
  it.each([
    [["--listen-addr", "foo"], "failed to validate listen address: foo"],
    [["--endpoints", "foo"], 'error parsing endpoint "foo"'],
    [
      ["--listen-addr", "127.0.0.1:2379"],
      "SRV or endpoint (127.0.0.1:2379->127.0.0.1:2379) should not resolve to the gateway listen addr (127.0.0.1:2379)",
    ],
    [["--trusted-ca-file", "nowhere.crt"], "open nowhere.crt: no such file or directory"],
  ])("start %j is rejected", async (words, line) => {
    const stage = perform(["gateway", "start", ...words], { run: runProxy });
    expect(await stage.ending).toEqual({ status: 1 });
    expect(stage.stderr().split("\n").slice(1)).toEqual([line, ""]);
  });

  it("serves until a signal comes, and ends by it", async () => {
    await using etcd = await member(named("etcd"));
    const { port } = etcd.target;
    const environment = { NOTIFY_SOCKET: "/run/notify" };
    const words = ["--listen-addr", "127.0.0.1:0", "--endpoints", `http://127.0.0.1:${port}`];
    const stage = perform(["gateway", "start", ...words], { run: runProxy, environment });
    await stage.listening;
    const ready = stage.log().find(({ msg }) => msg === "ready to proxy client requests");
    expect(ready).toMatchObject({ endpoints: [`127.0.0.1:${port}`] });
    stage.signal("SIGTERM");
    expect(await stage.ending).toEqual({ signal: "SIGTERM" });
    expect(stage.told).toEqual(["/run/notify READY=1", "/run/notify STOPPING=1"]);
  });

  it("finds the members by SRV records: those without TLS only if that is accepted", async () => {
    const dns = await startDnsServer({ "_etcd-client._tcp.example.test": [{ target: "localhost", port: 4001 }] });
    const before = getServers();
    setServers([dns.address]);
    try {
      const endpointsWith = async (...words: string[]): Promise<unknown> => {
        const known = ["--listen-addr", "127.0.0.1:0", "--discovery-srv", "example.test", "--endpoints", "127.0.0.1:4002"];
        const stage = perform(["gateway", "start", ...known, ...words], { run: runProxy });
        await stage.listening;
        stage.signal("SIGTERM");
        await stage.ending;
        return stage.log().find(({ msg }) => msg === "ready to proxy client requests")?.endpoints;
      };
      expect(await endpointsWith("--insecure-discovery")).toEqual(["localhost:4001"]);
      expect(await endpointsWith()).toEqual(["127.0.0.1:4002"]);
    } finally {
      setServers(before);
      dns.close();
    }
  });

  it("shows its flags, and those it does not have", async () => {
    const help = perform(["gateway", "start", "--help"], { run: runProxy });
    expect(await help.ending).toEqual({ status: 0 });
    const flags = [...help.stdout().matchAll(/--([a-z-]+)/g)].map(([, name]) => name);
    expect(flags).toEqual(
      "discovery-srv discovery-srv-name endpoints help insecure-discovery listen-addr retry-delay trusted-ca-file".split(" "),
    );
    const wrong = perform(["gateway", "start", "--nope"], { run: runProxy });
    expect(await wrong.ending).toEqual({ status: 1 });
    expect(wrong.stderr()).toContain("Error: unknown flag: --nope\nUsage:\n  holdfast gateway start [flags]\n");
  });
});

describe("holdfast grpc-proxy", () => {
  // All seen on etcd 3.7.1.
  it.each([
    [["--resolver-ttl", "5"], 'invalid resolver-prefix ""'],
    [["--resolver-prefix", "p"], "invalid resolver-ttl 0"],
    [["--tls-min-version", "x"], 'tls-min-version is invalid: unexpected TLS version "x" (must be one of: TLS1.2, TLS1.3)'],
    [["--tls-min-version", "TLS1.3", "--tls-max-version", "TLS1.2"], "min version (TLS1.3) is greater than max version (TLS1.2)"],
    [["--auto-tls", "--self-signed-cert-validity", "0"], "selfSignedCertValidity is invalid,it should be greater than 0"],
  ])("start %j is rejected", async (words, line) => {
    const stage = perform(["grpc-proxy", "start", ...words], { run: runProxy });
    expect([await stage.ending, stage.stderr()]).toEqual([{ status: 1 }, `${line}\n`]);
  });

  it("has etcd's flags", async () => {
    const help = perform(["grpc-proxy", "start", "--help"], { run: runProxy });
    expect(await help.ending).toEqual({ status: 0 });
    expect([...help.stdout().matchAll(/^ +(?:-h, )?--([a-z-]+)/gm)].map(([, name]) => name)).toEqual(
      [
        "advertise-client-url auto-tls cacert cert cert-file client-crl-file data-dir debug dial-keepalive-time dial-keepalive-timeout discovery-srv",
        "discovery-srv-name enable-pprof endpoints endpoints-auto-sync-interval experimental-enable-grpc-logging experimental-leasing-prefix",
        "experimental-serializable-ordering grpc-keepalive-interval grpc-keepalive-min-time grpc-keepalive-timeout help insecure-discovery",
        "insecure-skip-tls-verify key key-file listen-addr listen-cipher-suites max-concurrent-streams max-recv-bytes max-send-bytes metrics-addr",
        "namespace permit-without-stream resolver-prefix resolver-ttl self-signed-cert-validity tls-max-version tls-min-version trusted-ca-file",
      ].flatMap((line) => line.split(" ")),
    );
  });
});
