/**
 * Random requests to a cluster of members of both kinds. HOLDFAST_ETCD_VERSIONS says where etcd is.
 */
import { ETCD_VERSIONS, ETCD_VERSIONS_MISSING, etcdOf } from "../../support/etcd-versions.ts";
import type { Member } from "../../support/process-cluster.ts";
import { replace } from "../../support/replacing.ts";
import { type Bearable, RandomRequests } from "../random-requests.ts";
import { type Scenario, ScenarioSkipped, type Stage } from "../scenario.ts";

/**
 * So that nobody else begins to lead on a slow machine: then the outcome of a request would be
 * unknown.
 */
const PATIENT = ["--heartbeat-interval", "300", "--election-timeout", "6000"];

function bearableFor(version: string): Bearable {
  return (range, writes) => {
    // Before 3.7 only the member that is asked looks whether the revision is there, and the members
    // part.
    if (version !== "3.7" && writes) range.revision = 0;
    // 3.7 omits the leases.
    if (version === "3.7") range.keysOnly = false;
    // 3.5 does not look at all, and ends.
    if (version === "3.5" && (range.sortTarget > 4 || range.sortOrder > 2)) Object.assign(range, { sortTarget: 0, sortOrder: 0 });
  };
}

async function ask(stage: Stage, version: string): Promise<void> {
  const etcd = etcdOf(version);
  if (etcd === undefined) throw new ScenarioSkipped(ETCD_VERSIONS_MISSING);
  const cluster = stage.cluster(3, { kind: etcd, flags: PATIENT });
  await cluster.startAll();
  const [ours, theirs] = cluster.list as [Member, Member];
  await replace(cluster, ours, stage.kind);
  using requests = new RandomRequests(cluster, stage.random, bearableFor(version));
  await requests.begin();
  const rounds = stage.rounds(4, 20);
  for (let round = 0; round < rounds && stage.hasTime && requests.violations.length === 0; round += 1) {
    if (round % Math.ceil(rounds / 4) === 0) await cluster.leadBy(((round * 4) / rounds) % 2 < 1 ? ours : theirs);
    await requests.batch();
  }
  stage.note(`${requests.answered} answers, ${requests.refused} refusals`);
  stage.require(requests.violations.length === 0, requests.violations.join("\n  "));
}

export const MIXED_REQUESTS_SCENARIOS: readonly Scenario[] = ETCD_VERSIONS.map((version) => ({
  name: `mixed-requests-${version}`,
  about: `5000 random requests in each round to two members of etcd ${version} and one of holdfast: every answer is the model's, and all members are equal`,
  quick: false,
  run: (stage) => ask(stage, version),
}));
