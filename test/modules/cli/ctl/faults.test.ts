/**
 * Runs every long-running command through every fault. If HOLDFAST_ORACLE_ETCDCTL is set, etcdctl
 * runs beside holdfastctl, through the same fault and against the same expectations.
 */
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest";
import { grpc } from "../../../../src/client/grpc/index.ts";
import { createClient } from "../../../../src/client/index.ts";
import { freePorts } from "../../../support/free-ports.ts";
import { PackedPackage } from "../../../support/packed.ts";
import { type Member, ProcessCluster } from "../../../support/process-cluster.ts";
import { Program } from "../../../support/program.ts";
import { holdfastKind } from "../../../support/server-process.ts";
import { TcpProxy } from "../../../support/tcp-proxy.ts";
import { eventually } from "../../../support/waiting.ts";
import { type Checks, LONG_COMMANDS, type Outage, TTL_SECONDS } from "./long-commands.ts";

const ORACLE_CTL = process.env.HOLDFAST_ORACLE_ETCDCTL;

/** The commands reach the follower `own` through `link`. No fault affects the follower `other`. */
interface Topology {
  readonly cluster: ProcessCluster;
  readonly link: TcpProxy;
  readonly own: Member;
  readonly leader: Member;
  readonly other: Member;
}

interface Fault {
  readonly name: string;
  readonly outage: Outage;
  /** The commands also get the endpoint of `other`. */
  readonly canFailOver?: boolean;
  begin(topology: Topology): unknown;
  end?(topology: Topology): unknown;
}

const FAULTS: readonly Fault[] = [
  { name: "a restart", outage: "brief", begin: ({ cluster, own }) => cluster.stop(own), end: ({ cluster, own }) => cluster.start(own) },
  { name: "a failover", outage: "brief", canFailOver: true, begin: ({ cluster, own }) => cluster.kill(own) },
  { name: "a leader change", outage: "brief", begin: ({ cluster, leader }) => cluster.kill(leader).then(() => cluster.leader()) },
  { name: "a partition of the client", outage: "unreachable", begin: ({ link }) => link.freeze(), end: ({ link }) => link.thaw() },
  {
    name: "a partition of the member",
    outage: "leaderless",
    begin: ({ cluster, own, leader, other }) => cluster.partition([own], [leader, other], { kind: "cut" }),
    end: ({ cluster }) => cluster.healLinks(),
  },
];

describe("long-running commands", () => {
  let packed: PackedPackage;
  beforeAll(() => {
    packed = PackedPackage.make();
  }, 180_000);
  afterAll(() => packed?.close());

  function launch(etcdctl: string | undefined, words: readonly string[]): Program {
    const options = { env: { PATH: process.env.PATH }, interactive: true };
    const running = etcdctl === undefined ? packed.start("holdfastctl", words) : new Program([etcdctl, ...words], options);
    onTestFinished(() => running.signal("SIGKILL"));
    return running;
  }

  it.each(FAULTS)("behave like etcdctl's through $name", { timeout: 300_000 }, async ({ outage, canFailOver, begin, end }) => {
    const kind = holdfastKind(packed.commands.holdfast as string);
    await using cluster = new ProcessCluster({ kind, size: 3, proxies: true, portBase: await freePorts(9) });
    await cluster.startAll();
    const leader = await cluster.leader();
    const [own, other] = cluster.list.filter((member) => member !== leader) as [Member, Member];
    await using link = await TcpProxy.to(own.spec.clientUrl);
    await using client = createClient({ endpoints: [other.spec.clientUrl], transport: grpc() });
    const topology = { cluster, link, own, leader, other };
    const endpoints = `--endpoints=${link.url}${canFailOver === true ? `,${other.spec.clientUrl}` : ""}`;

    const started = new Map<string, Checks>();
    for (const etcdctl of new Set([undefined, ORACLE_CTL])) {
      const start = (...words: string[]): Program => launch(etcdctl, [endpoints, ...words]);
      for (const [title, command] of Object.entries(LONG_COMMANDS)) {
        const checks = await command({ outage, client, start, name: `k${started.size}`, isEtcdctl: etcdctl !== undefined });
        started.set(`${etcdctl ?? "holdfastctl"} ${title}`, checks);
      }
    }
    const check = (phase: keyof Checks): Promise<unknown> =>
      Promise.all(
        [...started].map(([title, checks]) =>
          checks[phase]?.().catch((error: unknown) => expect.soft(error, `${title}, ${phase} the fault`).toBeUndefined()),
        ),
      );

    await begin(topology);
    await check("during");
    await end?.(topology);
    if (outage === "brief") {
      // A session that outlives this lease has been kept alive since the fault.
      const { id } = await client.leases.grant({ ttlSeconds: TTL_SECONDS + 2 });
      await eventually("a lease without keep-alives expires", async () => (await client.leases.timeToLive(id)) === undefined);
    }
    await check("after");
  });
});
