import type { Mutant } from "./mutant.ts";

const DECIDE = "src/add-ons/autopilot/decide.ts";
const HEALTH = "src/add-ons/autopilot/health.ts";

export const AUTOPILOT_MUTANTS: readonly Mutant[] = [
  {
    name: "autopilot-promotes-first",
    breaks: "no step raises the quorum size",
    edits: [
      {
        file: DECIDE,
        from: "standby !== undefined && voters.length % 2 === 0",
        to: "standby !== undefined && (voters.length % 2 === 0 || voters.some((one) => isDead(one, policy)))",
      },
    ],
  },
  {
    name: "autopilot-adds-up-outages",
    breaks: "a member is removed only after one outage as long as the threshold",
    edits: [{ file: HEALTH, from: "if (member.workingMs > 0) member.deadMs = 0;", to: "if (member.workingMs > 0) continue;" }],
  },
  {
    name: "autopilot-shrinks-cluster",
    breaks: "a dead voter is removed only when it can be replaced",
    edits: [{ file: DECIDE, from: "policy.minVoters > 0 && voters.length > policy.minVoters", to: "voters.length > 1" }],
  },
  {
    name: "autopilot-judges-by-commit",
    breaks: "a majority whose disks hang does not count as a quorum",
    edits: [
      { file: "src/add-ons/autopilot/leader-view.ts", from: "endRound(peers, driver.appendedIndex)", to: "endRound(peers, driver.commit)" },
    ],
  },
  {
    name: "autopilot-trusts-responses",
    breaks: "a voter that responds but stores nothing is replaced",
    edits: [{ file: HEALTH, from: "(result !== undefined && hasLog)", to: "result !== undefined" }],
  },
  {
    name: "autopilot-without-cooldown",
    breaks: "leadership does not keep returning to a member that cannot hold it",
    edits: [{ file: DECIDE, from: " && !one.isCoolingDown", to: "" }],
  },
  {
    name: "autopilot-equal-priorities-swap",
    breaks: "leadership stays among members of equal priority",
    edits: [
      { file: DECIDE, from: "priority > own;", to: "priority >= own;" },
      { file: DECIDE, from: "isPreferred(one) &&", to: "one.id !== leader && isPreferred(one) &&" },
    ],
  },
  {
    name: "autopilot-deletes-replaced-data",
    breaks: "a replaced member keeps its former data",
    edits: [
      {
        file: "src/server/directory/transitions.ts",
        from: 'if (kind === "replaced") logger.info(',
        to: 'if (kind === "replaced") await removeEarlierReplaced(disk, paths, 0);\n  if (kind === "replaced") logger.info(',
      },
    ],
  },
];
