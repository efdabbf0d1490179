import { describe, expect, it } from "vitest";
import type { MemberId } from "../../base/ids.ts";
import type { Applicant, ObservedMember, Policy } from "../joining/leader/observation.ts";
import { decide } from "./decide.ts";

const POLICY: Policy = { autopilot: true, maxVoters: 7, deadAfterMs: 300, stableAfterMs: 10, minVoters: 0, maxLearners: 1 };
const FINE = { deadMs: 0, workingMs: 10, readyMs: 10, runsAutopilot: true, priority: 0, isCoolingDown: false, isLearner: false };
const NO_REPLICA = { presence: "up", isReady: true, isHealing: false, isDemoted: false, isOverdue: false } as const;
const DOWN = { deadMs: 299, workingMs: 0, readyMs: 0 };
const DEAD = { ...DOWN, deadMs: 300 };

/** One letter per member. Capitals are learners. */
const KINDS: Readonly<Record<string, Partial<ObservedMember>>> = {
  v: {},
  n: { workingMs: 9, readyMs: 9 },
  u: DOWN,
  d: DEAD,
  S: { isLearner: true },
  N: { isLearner: true, workingMs: 9 },
  B: { isLearner: true, readyMs: 0 },
  L: { isLearner: true, runsAutopilot: false },
  D: { isLearner: true, ...DEAD },
  p: { priority: 1 },
  P: { priority: 9, isLearner: true },
  q: { priority: 2 },
  c: { priority: 3, isCoolingDown: true },
  b: { priority: 3, readyMs: 9 },
  e: { priority: undefined },
  m: { priority: -1 },
};

/** The first member leads. `applicantAt` is the position whose peer URL an applicant has. */
function stepFor(letters: string, policy: Partial<Policy> = {}, applicantAt?: number): string | undefined {
  const at = (position: number): Applicant => ({
    id: BigInt(position + 1) as MemberId,
    isReplica: false,
    name: String(position),
    peerUrls: [`http://m${position}:2380`],
  });
  const members = [...letters].map((letter, i) => ({ ...FINE, ...NO_REPLICA, ...KINDS[letter], ...at(i) }));
  const applicants = applicantAt === undefined ? [] : [at(applicantAt)];
  const step = decide({ leader: 1n as MemberId, members, applicants, canDemote: true }, { ...POLICY, ...policy });
  return step === undefined ? undefined : `${step.kind} ${step.member.name}`;
}

describe("replacement", () => {
  it.each([
    ["vvvS", undefined],
    ["vvuS", undefined],
    ["vvdS", "remove 2"],
    ["vvS", "promote 2"],
    ["vvvdS", "promote 4"],
    ["vS", undefined],
    ["vvd", undefined],
    ["vvdN", undefined],
    ["vvdB", undefined],
    ["vvdL", undefined],
    ["vvL", undefined],
    ["vndS", undefined],
    ["vddS", undefined],
    ["vdS", undefined],
    ["vvvD", undefined],
  ])("%s: %s", (letters, step) => expect(stepFor(letters)).toBe(step));

  it.each([
    ["vvvdd", "remove 3"],
    ["vvvd", "remove 3"],
    ["vvd", undefined],
    ["vvddd", undefined],
    ["vvvD", "remove 3"],
  ])("%s with a minimum of three voters: %s", (letters, step) => expect(stepFor(letters, { minVoters: 3 })).toBe(step));

  it.each([
    ["vvv", 9, "add-standby 9"],
    ["vvvS", 9, undefined],
    ["vvvD", 9, "remove 3"],
    ["vvvD", 3, "remove 3"],
    ["vvv", 2, undefined],
    ["vvd", 2, "remove 2"],
    ["vvdL", 2, undefined],
    ["vvvd", 3, undefined],
    ["vdd", 9, undefined],
  ])("%s with an applicant at %i: %s", (letters, at, step) => expect(stepFor(letters, {}, at)).toBe(step));

  it("no step raises the quorum size, lowers fault tolerance or removes a live member", () => {
    const quorum = (letters: string): number => (letters.replace(/[A-Z]/g, "").length >> 1) + 1;
    const tolerance = (letters: string): number => letters.replace(/[^vn]/g, "").length - quorum(letters);
    let clusters = ["v"];
    for (let size = 2; size <= 8; size++) {
      const grown = clusters.flatMap((letters) => [..."vnudSD"].map((letter) => `v${[...letters.slice(1), letter].sort().join("")}`));
      clusters = [...new Set(grown)];
      for (const letters of clusters) {
        for (const step of [stepFor(letters), stepFor(letters, { minVoters: 3 }), stepFor(letters, { maxLearners: 3 }, size - 1)]) {
          const [kind, at] = step?.split(" ") ?? [];
          if (kind === undefined) continue;
          const after = [...letters].map((letter, i) => (i !== Number(at) ? letter : kind === "promote" ? "v" : "")).join("");
          const isSafe = tolerance(letters) >= 0 && quorum(after) <= quorum(letters) && tolerance(after) >= tolerance(letters);
          expect(isSafe && (kind === "promote" || /d/i.test(letters[Number(at)] ?? "")), `${letters}: ${step}`).toBe(true);
        }
      }
    }
  });
});

describe("leader priority", () => {
  it.each([
    ["vpq", "transfer-leadership 2"],
    ["ppv", undefined],
    ["vcp", "transfer-leadership 2"],
    ["vbv", undefined],
    ["vvvP", undefined],
    ["mee", undefined],
    ["mev", "transfer-leadership 2"],
    ["vpuuu", undefined],
  ])("%s: %s", (letters, step) => expect(stepFor(letters)).toBe(step));
});
