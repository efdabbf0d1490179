import { expect, test } from "vitest";
import { ManualClock } from "../../../test/support/manual-clock.ts";
import { Timers } from "../../base/async/timers.ts";
import { silentLogger } from "../../base/logger.ts";
import { ClusterVersionDecider, type DeciderParts } from "./cluster-version.ts";

/** A leader whose proposals all time out. */
function leader() {
  const clock = new ManualClock();
  const member = {
    proposed: 0,
    state: { clusterVersion: undefined as string | undefined },
    deps: { logger: silentLogger },
    timers: new Timers(clock),
    shutdown: { stopped: undefined as Error | undefined },
    peers: { amongEtcd: false },
    consensus: {
      driver: { isLeader: true, term: 2 },
      proposals: {
        submit: async (): Promise<void> => {
          member.proposed += 1;
          throw new Error("timed out");
        },
      },
    },
  };
  return { clock, member, decider: new ClusterVersionDecider(member as unknown as DeciderParts) };
}

type Leader = ReturnType<typeof leader>["member"];

test.for<[string, number, (member: Leader) => void]>([
  ["is retried while the member leads", 4, () => undefined],
  ["is not retried once the version is set", 1, ({ state }) => Object.assign(state, { clusterVersion: "3.7.0" })],
  ["is not retried by a follower", 1, ({ consensus }) => Object.assign(consensus.driver, { isLeader: false })],
  ["is not retried in a later term, which has its own", 1, ({ consensus }) => Object.assign(consensus.driver, { term: 3 })],
  ["is not retried during shutdown", 1, ({ shutdown }) => Object.assign(shutdown, { stopped: new Error("stopped") })],
])("a failed proposal of the cluster version %s", async ([, proposed, change]) => {
  const { clock, member, decider } = leader();
  decider.decideIfUnset();
  change(member);
  for (let round = 0; round < 3; round += 1) {
    await decider.deciding;
    await clock.advance(5000);
  }
  expect(member.proposed).toBe(proposed);
});
