/** The searches of the join protocol in `npm run suite -- explore`. */
import type { Scenario } from "../../raft/explorer/scenario.ts";
import type { FoundingBounds } from "./founding.ts";
import type { HandoverBounds } from "./handover.ts";

export type JoiningScenario = Pick<Scenario, "name" | "finds"> & (FoundingBounds | HandoverBounds);

export const JOINING_SCENARIOS: readonly JoiningScenario[] = [
  {
    name: "founding, 3 of 3, lost disk",
    replicas: 3,
    expect: 3,
    delayed: 1,
    diskLosses: 1,
    finds: [
      "founding-without-pledges",
      "founding-counts-old-pledge",
      "founding-silence-ends-pledge",
      "founding-pledge-never-ends",
      "founding-ignores-contact",
    ],
  },
  { name: "founding, 2 of 3, restored", replicas: 3, expect: 2, delayed: 1, diskLosses: 0, restored: [1, 2] },
  { name: "founding, 3 of 4", replicas: 4, expect: 3, delayed: 0, diskLosses: 0 },
  { name: "handover, 1 replica", members: "v", budget: { start: 2, close: 2, election: 1 } },
  {
    name: "handover, 3 close or leave",
    members: "vvv",
    budget: { close: 2, leave: 1, expiry: 1 },
    finds: ["handover-without-quorum", "handover-never-shrinks", "handover-promotes-closing"],
  },
  { name: "handover, 3 restart", members: "vvv", budget: { close: 3, restart: 1 } },
  { name: "handover, 3 and an election", members: "vvv", budget: { close: 3, election: 1 }, finds: ["handover-overlooks-pending"] },
  { name: "handover, 3 and a successor", members: "vvv", budget: { start: 1, close: 3 } },
  { name: "handover, spares", members: "vvvll", maxVoters: 3, budget: { close: 2 } },
  { name: "handover, 4 scale down", members: "vvvv", budget: { close: 4 } },
  { name: "handover, 5 scale down", members: "vvvvv", budget: { close: 2 } },
  { name: "handover, 3 keep their votes", members: "vvv", keeping: [0, 1, 2], budget: { close: 3, restart: 1, expiry: 1 } },
  { name: "handover, 3 keep and leave", members: "vvv", keeping: [0, 1, 2], budget: { close: 1, leave: 2 } },
  { name: "handover, 2 of 3 keep", members: "vvv", keeping: [1, 2], budget: { close: 2, election: 1 } },
  {
    name: "handover, 3 keep, with a successor",
    members: "vvv",
    keeping: [0, 1, 2, 3],
    budget: { start: 1, close: 2 },
    finds: ["handover-keeps-without-spare"],
  },
  {
    name: "handover, 5 keep their votes",
    members: "vvvvv",
    keeping: [0, 1, 2, 3, 4],
    budget: { close: 2, expiry: 1 },
    finds: ["handover-shrinks-against-setting"],
  },
  { name: "handover, upgrade", members: "vooo", budget: { start: 2, retirement: 3 }, finds: ["handover-ready-too-early"] },
  { name: "handover, rollback of 3", members: "vvvoo", budget: { close: 3 } },
  { name: "handover, rollback of 2", members: "vvoo", budget: { close: 2, leave: 1, election: 1 } },
];
