/** Keys with a short TTL through an upgrade, the rollback of one member, and its second upgrade. */
import { createClient } from "../../../src/client/index.ts";
import type { Member } from "../../support/process-cluster.ts";
import type { ServerKind } from "../../support/server-process.ts";
import { eventually, sleep } from "../../support/waiting.ts";
import type { Scenario } from "../scenario.ts";
import { releasedKind } from "./upgrade.ts";

const TTL_SECONDS = 10;
const RAISED = "raised the format level";

export const UPGRADE_TTL_SCENARIO: Scenario = {
  name: "rolling-upgrade-ttl",
  about: "a key that is kept alive survives a leader of 0.4.0, and downtime counts again once all members are upgraded",
  quick: false,
  async run(stage) {
    const released = releasedKind("0.4");
    const cluster = stage.cluster(3, { kind: released });
    await cluster.startAll();
    await using client = createClient({ endpoints: cluster.urls });
    const [first, second] = cluster.list as [Member, Member];
    const switchTo = async (kind: ServerKind, member: Member): Promise<void> => {
      await cluster.stop(member);
      member.kind = kind;
      await cluster.start(member);
    };
    const raises = (members = cluster.list): number =>
      members
        .map(({ process }) => process?.output())
        .join()
        .split(RAISED).length - 1;
    const upgradeLast = async (member: Member): Promise<void> => {
      const before = raises(cluster.list.filter((other) => other !== member));
      await switchTo(stage.kind, member);
      await eventually("the format level is raised", () => raises() > before, 60_000);
    };
    for (const member of cluster.list.slice(1)) await switchTo(stage.kind, member);
    stage.require(raises() === 0, "the format level was raised beside a member of the release");
    await upgradeLast(first);

    await client.put("session", "", { ttlSeconds: TTL_SECONDS });
    const lease = await client.leases.adopt((await client.get("session"))?.lease ?? 0n);
    const requireSession = async (when: string): Promise<void> => {
      // A leader applies the deadlines within a second of its election.
      await sleep(1500);
      stage.require((await client.get("session")) !== undefined, `the key that is kept alive is gone ${when}`);
    };
    await switchTo(released, first);
    await cluster.leadBy(first);
    await sleep(TTL_SECONDS * 1000);
    await cluster.leadBy(second);
    await requireSession("after a leader of the release");
    await upgradeLast(first);
    await cluster.leadBy(first);
    await requireSession("under the member that was rolled back");
    await lease.close();

    await client.put("code", "", { ttlSeconds: 2 });
    await cluster.stopAll();
    await sleep(3500);
    await cluster.startAll();
    stage.require((await client.get("code")) === undefined, "a key is readable after its TTL ended during the downtime");
  },
};
