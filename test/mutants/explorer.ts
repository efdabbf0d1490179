/** Faults that only the exhaustive search is required to find (test/suites/explore). */
import type { Mutant } from "./mutant.ts";

const RAFT = "src/raft/raft.ts";
const APPLICANT = "src/add-ons/joining/applicant/applicant-step.ts";
const VOTES = "src/add-ons/joining/leader/votes.ts";

export const EXPLORER_MUTANTS: readonly Mutant[] = [
  {
    name: "local-read-with-learner",
    breaks: "a leader reads locally only when it has no other member, not even a learner",
    edits: [{ file: RAFT, from: "this.tracker.peers.length > 1", to: "this.tracker.config.voters.length > 1" }],
  },
  {
    name: "local-read-after-removal",
    breaks: "a leader reads locally only after applying every entry that a removed member may have applied",
    edits: [{ file: RAFT, from: "Math.max(this.#termStart, this.#sharedIndex)", to: "this.#termStart" }],
  },
  {
    name: "removal-counts-healing",
    breaks: "a membership change leaves a quorum of voters that are not healing",
    edits: [{ file: RAFT, from: " || this.#dependsOnHealing(change)", to: "" }],
  },
  {
    name: "founding-without-pledges",
    breaks: "a replica founds only when all its founders have pledged",
    edits: [{ file: APPLICANT, from: "missing.length === 0", to: "missing.length <= 1" }],
  },
  {
    name: "founding-counts-old-pledge",
    breaks: "a pledge counts only for the attempt that it names",
    edits: [{ file: APPLICANT, from: "founder.pledge?.attempt !== pledge.attempt", to: "founder.pledge?.to !== id" }],
  },
  {
    name: "founding-silence-ends-pledge",
    breaks: "silence ends no pledge",
    edits: [{ file: APPLICANT, from: "wait(record, `the first founder may", to: "wait(free, `the first founder may" }],
  },
  {
    name: "founding-pledge-never-ends",
    breaks: "a pledge ends when its receiver has given the attempt up",
    edits: [{ file: APPLICANT, from: "=== pledge.attempt ? record : free", to: "=== pledge.attempt ? record : record" }],
  },
  {
    name: "founding-ignores-contact",
    breaks: "a replica that a member has contacted never founds",
    edits: [{ file: APPLICANT, from: "...round.contactedBy, ", to: "" }],
  },
  {
    name: "handover-without-quorum",
    breaks: "a voter stops only if the other voters are a quorum",
    edits: [{ file: VOTES, from: 'hasQuorum([...others, { ...member, presence: "absent" }])', to: "hasQuorum(members)" }],
  },
  {
    name: "handover-never-shrinks",
    breaks: "the voters shrink when a closing voter has no successor",
    edits: [{ file: VOTES, from: "mayShrink.some(({ isOverdue }) => isOverdue)", to: "false" }],
  },
  {
    name: "handover-shrinks-against-setting",
    breaks: "with ephemeral: false, only leaving lowers the number of voters",
    edits: [{ file: VOTES, from: " && (isEven || !keeps)", to: "" }],
  },
  {
    name: "handover-keeps-without-spare",
    breaks: "with ephemeral: false, a closing voter waits for a learner that can take its vote",
    edits: [{ file: VOTES, from: "member.isOverdue && !mayWait", to: "member.isOverdue" }],
  },
  {
    name: "handover-overlooks-pending",
    breaks: "a member that has not reported to a new leader may be staying",
    edits: [{ file: VOTES, from: 'one.presence === "pending" || (isUp(one)', to: "(isUp(one)" }],
  },
  {
    name: "handover-overlooks-lost",
    breaks: "a member to which the leader has no connection may be staying",
    edits: [{ file: VOTES, from: "lost.length > 0", to: "false" }],
  },
  {
    name: "handover-overlooks-lost-spare",
    breaks: "with ephemeral: false, a closing voter waits for a learner that may reconnect",
    edits: [{ file: VOTES, from: "lost.some(({ isLearner }) => isLearner)", to: "false" }],
  },
  {
    name: "handover-leaves-with-vote",
    breaks: "a voter that leaves waits for the members that will return",
    edits: [{ file: VOTES, from: "others.some(returns)", to: "false" }],
  },
  {
    name: "handover-closes-before-leaving",
    breaks: "in a full stop, the members that will return keep running until the others have left",
    edits: [{ file: VOTES, from: "others.some(isLeaving)", to: "false" }],
  },
  {
    name: "handover-full-stop-moves-no-vote",
    breaks: "in a full stop, the members that will return take the votes of those that leave",
    edits: [{ file: VOTES, from: "leavingFirst(observed)", to: "observed" }],
  },
  {
    name: "handover-promotes-closing",
    breaks: "a closing replica does not get its vote back",
    edits: [{ file: VOTES, from: "one.isReady && stays(one)", to: "one.isReady" }],
  },
  {
    name: "handover-ready-too-early",
    breaks: "a new replica is ready only after the votes have moved",
    edits: [
      { file: VOTES, from: 'nextVote(observation, policy) === undefined ? undefined : "the leader is moving the votes"', to: "undefined" },
    ],
  },
];
