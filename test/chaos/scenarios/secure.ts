/**
 * Faults where everybody speaks TLS: connections that break in the middle of a record or a
 * handshake, and are made anew under load.
 */
import type { Scenario } from "../scenario.ts";
import { killLeader } from "./kill.ts";
import { endure, FAULTS } from "./partition.ts";

export const SECURE_SCENARIOS: readonly Scenario[] = [
  {
    name: "secure",
    about: "three members and their clients speak TLS, all with certificates: the leader is cut off, then killed, then all are killed",
    quick: false,
    async run(stage) {
      const cluster = stage.cluster(3, { proxies: true, secure: true });
      await cluster.startAll();
      const load = stage.load(cluster, { clients: 9, deadlineMs: 6000 });
      await load.progress(100);
      for (const fault of stage.long ? FAULTS : FAULTS.slice(0, 1)) {
        await endure(stage, cluster, load, fault);
        const { name } = await killLeader(stage, cluster, load);
        await cluster.start(cluster.member(name));
      }
      await Promise.all(cluster.list.map((member) => cluster.kill(member)));
      for (const member of cluster.list) cluster.launch(member);
      await cluster.untilServing();
      await load.progress(50);
      stage.requireGood(await load.verdict());
    },
  },
];
