/** Autopilot replaces a dead voter under load, also among etcd members and an earlier release. */
import { ETCD_VERSIONS, ETCD_VERSIONS_MISSING, etcdOf } from "../../support/etcd-versions.ts";
import type { Member, ProcessCluster } from "../../support/process-cluster.ts";
import type { ServerKind } from "../../support/server-process.ts";
import { eventually } from "../../support/waiting.ts";
import { type Scenario, ScenarioSkipped, type Stage } from "../scenario.ts";
import { releasedKind } from "./upgrade.ts";

const DEAD_AFTER_MS = 10_000;
const REPLACED_WITHIN_MS = 60_000;
const FLAGS = ["--autopilot", "--autopilot-dead-after", `${DEAD_AFTER_MS}ms`];

/** The names of the voters and of the learners, such as "n1 n2 n3 + n4". */
async function roles(cluster: ProcessCluster, through: Member): Promise<string> {
  const members = await cluster.memberList(through);
  const names = (learners: boolean): string =>
    members
      .flatMap(({ name, isLearner }) => (isLearner === learners ? [name] : []))
      .sort()
      .join(" ");
  return `${names(false)} + ${names(true)}`;
}

/** `other` is what the two founders besides the preferred leader run. */
async function replaceDeadVoter(stage: Stage, other: ServerKind | undefined): Promise<void> {
  const cluster = stage.cluster(3, { secure: other === undefined && stage.sometimesSecure() });
  const [n1, n2, n3] = cluster.list as [Member, Member, Member];
  const n4 = cluster.enlistStandby();
  for (const member of [n2, n3]) {
    member.kind = other;
    cluster.launch(member, other === undefined ? FLAGS : []);
  }
  // Without autopilot on the others, only an operator can move leadership to it.
  cluster.launch(n1, [...FLAGS, "--leader-priority", other === undefined ? "1" : "0"]);
  await cluster.untilServing();
  if (other !== undefined) await cluster.leadBy(n1);
  await eventually("n1 leads", async () => (await cluster.leader()) === n1);
  cluster.launch(n4, [...FLAGS, "--standby"]);
  const until = (wanted: string, withinMs?: number): Promise<boolean> =>
    eventually(`the members are ${wanted}`, async () => (await roles(cluster, n2)) === wanted, withinMs);
  await until("n1 n2 n3 + n4");
  const load = stage.load(cluster, { clients: 6, watched: [n2], endpoint: (client) => (client % 2 === 0 ? n1 : n2).endpoint });
  await load.progress(200);

  const killedMs = performance.now();
  await cluster.kill(n3);
  await until("n1 n2 n4 + ", DEAD_AFTER_MS + 2 * REPLACED_WITHIN_MS);
  const lateMs = performance.now() - killedMs - DEAD_AFTER_MS;
  stage.note(`three voters again ${Math.round(lateMs)} ms after the threshold`);
  stage.requireWithin("the replacement, from the threshold", lateMs, REPLACED_WITHIN_MS);

  if (other === undefined) {
    cluster.launch(n3, FLAGS);
    await until("n1 n2 n4 + n3");
  }
  // The cluster tolerates a failure again: that of its leader.
  await cluster.kill(n1);
  await load.progress(200);
  if (other === undefined) await until("n2 n3 n4 + ");
  else await cluster.dismiss(n3);
  await cluster.dismiss(n1);
  stage.requireGood(await load.verdict());
}

function etcdKindOf(version: string): ServerKind {
  const etcd = etcdOf(version);
  if (etcd === undefined) throw new ScenarioSkipped(ETCD_VERSIONS_MISSING);
  return etcd;
}

export const AUTOPILOT_SCENARIOS: readonly Scenario[] = [
  {
    name: "autopilot-replaces",
    about: "a standby replaces a killed voter, which returns as the standby and replaces the killed leader",
    quick: false,
    run: (stage) => replaceDeadVoter(stage, undefined),
  },
  {
    name: "autopilot-among-released",
    about: "a standby replaces a killed voter that ran the newest release",
    quick: false,
    run: (stage) => replaceDeadVoter(stage, releasedKind()),
  },
  ...ETCD_VERSIONS.map((version) => ({
    name: `autopilot-among-etcd-${version}`,
    about: `a standby replaces a killed voter that ran etcd ${version}`,
    quick: false,
    run: (stage: Stage) => replaceDeadVoter(stage, etcdKindOf(version)),
  })),
];
