/** Clients whose history is checked, beside one that overloads the members. */
import { ALL_KEYS } from "../../bench/large/requests.ts";
import { fillForNoise, LOADS, makeNoise } from "../../bench/overload/noise.ts";
import type { Member } from "../../support/process-cluster.ts";
import { getText } from "../../support/requests.ts";
import { sleep } from "../../support/waiting.ts";
import type { Scenario } from "../scenario.ts";

const SECONDS = 6;

export const OVERLOAD_SCENARIO: Scenario = {
  name: "overload",
  about:
    "three members: a noisy client floods the leader with lists, and a follower with writes and pages; then the leader is killed under that load",
  quick: true,
  async run(stage) {
    const cluster = stage.cluster(3);
    await cluster.startAll();
    const load = stage.load(cluster, { clients: 9, deadlineMs: 5000, others: [String(ALL_KEYS.key)] });
    const leader = await cluster.leader();
    const follower = cluster.list.find((one) => one !== leader) as Member;
    await fillForNoise(leader.spec.clientUrl);
    const flood = ({ spec }: Member, kind: keyof typeof LOADS, concurrency = 10 * LOADS[kind].saturating): Promise<unknown> =>
      makeNoise({ load: kind, url: spec.clientUrl, concurrency, seconds: SECONDS });
    const overload = (): Promise<unknown> =>
      Promise.all([flood(leader, "lists", 600), flood(follower, "writes"), flood(follower, "pages")]);

    const { raftTerm } = await cluster.status(leader);
    await overload();
    stage.require((await cluster.status(leader, 30_000)).raftTerm === raftTerm, "the overload caused an election");
    const metrics = await getText(`${follower.spec.clientUrl}/metrics`);
    stage.require(/waits_total\{queue="scan"\} [1-9]/.test(metrics), "no scan has waited, so the member was not overloaded");

    await Promise.all([overload(), sleep(500 * SECONDS + stage.random.below(2000)).then(() => cluster.kill(leader))]);
    await cluster.start(leader);
    await load.progress(100);
    stage.requireGood(await load.verdict());
  },
};
