/**
 * The searches of `npm run suite -- explore`. One more event multiplies the states by ten to a
 * hundred.
 */
import type { Scenario } from "./scenario.ts";

const TWO = { members: 2, voters: [1, 2], reorder: true } as const;
const THREE = { members: 3, voters: [1, 2, 3] } as const;

export const SCENARIOS: readonly Scenario[] = [
  {
    name: "1 to 2 voters, slow leader",
    ...TWO,
    voters: [1],
    learners: [2],
    changes: [["add-voter", 2]],
    slowApply: [1],
    budget: { write: 1, read: 1, election: 1 },
    finds: ["local-read-with-learner"],
  },
  {
    name: "2 to 1 voters, slow leader",
    ...TWO,
    changes: [["remove", 2]],
    slowApply: [1],
    budget: { write: 1, read: 1, election: 1 },
    finds: ["local-read-after-removal"],
  },
  {
    name: "2 to 1 voters, the leader leaves",
    ...TWO,
    changes: [["remove", 1]],
    slowApply: [2],
    budget: { write: 1, read: 1, election: 1 },
  },
  {
    name: "1 to 2 to 1 voters, crash",
    ...TWO,
    reorder: false,
    voters: [1],
    changes: [
      ["add-voter", 2],
      ["remove", 1],
    ],
    slowApply: [1],
    budget: { write: 1, read: 1, election: 1, crash: 1 },
  },
  ...[1, 2].map(
    (member): Scenario => ({
      name: `2 voters, ${member === 1 ? "leader" : "follower"} demoted and promoted`,
      ...TWO,
      reorder: false,
      changes: [
        ["add-learner", member],
        ["add-voter", member],
      ],
      slowApply: [member],
      budget: { write: 1, read: 1, election: 1 },
    }),
  ),
  {
    name: "2 voters, slow disks, crash",
    ...TWO,
    reorder: false,
    slowDisk: [1, 2],
    budget: { write: 1, election: 2, crash: 1 },
    finds: ["send-ack-before-durable"],
  },
  { name: "2 voters, transfer, duplicate", ...TWO, preVote: true, budget: { write: 1, read: 1, transfer: 1, duplicate: 1 } },
  { name: "3 voters, two reads", ...THREE, budget: { read: 2, election: 1 }, finds: ["read-without-round", "reuse-read-token"] },
  { name: "3 voters, write and read", ...THREE, budget: { write: 1, read: 1, election: 1 }, finds: ["vote-without-log-check"] },
  { name: "3 voters, two elections", ...THREE, preVote: true, budget: { election: 2 }, finds: ["vote-twice"] },
  { name: "3 voters, slow disk, crash", ...THREE, slowDisk: [2], budget: { write: 1, election: 1, crash: 1 } },
  { name: "3 voters, transfer", ...THREE, budget: { write: 1, read: 1, transfer: 1 } },
  {
    name: "3 to 2 voters, slow leader",
    ...THREE,
    changes: [["remove", 3]],
    slowApply: [1],
    readers: [1],
    budget: { read: 1, election: 1 },
  },
  {
    name: "2 to 3 voters, slow leader",
    ...THREE,
    voters: [1, 2],
    changes: [["add-voter", 3]],
    slowApply: [1],
    readers: [1],
    budget: { read: 1, election: 1 },
  },
  { name: "healing, write", ...THREE, victims: [3], budget: { write: 1, diskLoss: 1, heartbeat: 1 } },
  { name: "healing, election", ...THREE, victims: [3], budget: { write: 1, diskLoss: 1, election: 1 }, finds: ["quarantined-votes"] },
  { name: "healing, new leader", ...THREE, victims: [3], budget: { diskLoss: 1, election: 1, heartbeat: 1 } },
  {
    name: "healing, removal",
    ...THREE,
    victims: [3],
    changes: [["remove", 1]],
    budget: { diskLoss: 1, heartbeat: 1 },
    finds: ["removal-counts-healing"],
  },
];
