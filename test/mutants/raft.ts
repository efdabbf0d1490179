import type { Edit, Mutant } from "./mutant.ts";

const RAFT = "src/raft/raft.ts";
const LOG = "src/raft/log.ts";
const UNSTABLE = "src/raft/unstable.ts";
const TRACKER = "src/raft/tracker/tracker.ts";

/** The core's own check would be the first to notice; here it is to be seen that others do. */
const UNCHECKED_CHANGES: Edit = {
  file: RAFT,
  from: 'assert(this.#committedByConfChanges() === 0, "more than one configuration change is uncommitted (I11)");',
  to: "",
};

export const RAFT_MUTANTS: readonly Mutant[] = [
  {
    name: "commit-old-term",
    breaks: "only entries of the leader's own term are committed by counting",
    edits: [{ file: RAFT, from: "if (this.log.term(index) !== this.term) return false;", to: "" }],
  },
  {
    name: "reset-vote-on-step-down",
    breaks: "whoever steps down within a term keeps its vote in it",
    edits: [
      {
        file: RAFT,
        from: "#becomeFollower(term: Term, leader: MemberId): void {",
        to: "#becomeFollower(term: Term, leader: MemberId): void {\n    if (term === this.term) this.vote = NO_MEMBER;",
      },
    ],
  },
  {
    name: "no-noop",
    breaks: "a new leader appends an empty entry, which commits what is before it",
    edits: [{ file: RAFT, from: 'this.#push("normal", NO_BYTES, undefined);', to: "" }],
  },
  {
    name: "read-without-round",
    breaks: "a leader answers a read only after a quorum has confirmed that it still leads",
    edits: [{ file: RAFT, from: "else if (confirmed)", to: "else if (true)" }],
  },
  {
    name: "confirmed-by-successors",
    breaks: "who passes a question on confirms the leader only of the term that it is in itself",
    edits: [{ file: RAFT, from: 'this.role === "leader" && term === this.term && ', to: 'this.role === "leader" && ' }],
  },
  {
    name: "confirmed-by-anybody",
    breaks: "who passes a question on confirms the leader only where the two are a quorum",
    edits: [{ file: RAFT, from: "Committed && this.tracker.isQuorumWith(peer);", to: "Committed;" }],
  },
  {
    name: "reuse-read-token",
    breaks: "a late answer to an earlier round of heartbeats confirms no later read",
    edits: [{ file: RAFT, from: "this.#round += 1;", to: "if (this.#round === 0) this.#round += 1;" }],
  },
  {
    name: "ack-full-log",
    breaks: "a follower acknowledges what the append covered, not the end of its own log",
    edits: [{ file: RAFT, from: "this.#acknowledge(request.from, covered);", to: "this.#acknowledge(request.from, log.last);" }],
  },
  {
    name: "no-conflict-truncation",
    breaks: "a suffix that conflicts with the leader's log is replaced",
    edits: [
      {
        file: LOG,
        from: "throw conflictWithCommitted(entry.index, term, entry.term);\n        break;",
        to: "throw conflictWithCommitted(entry.index, term, entry.term);",
      },
    ],
  },
  {
    name: "truncate-always",
    breaks: "an append without a conflict cuts nothing off: it may be a late one",
    edits: [
      {
        file: LOG,
        from: "let at = 0;\n    while (at < entries.length) {",
        to: `const first = entries[0];
    if (first !== undefined && first.index > this.committed && first.index <= this.#last) return this.#replace(entries);
    let at = 0;
    while (at < entries.length) {`,
      },
    ],
  },
  {
    name: "learner-counted",
    breaks: "learners count in no quorum",
    edits: [
      {
        file: TRACKER,
        from: "this.#voters = { incoming: config.voters, outgoing: config.votersOutgoing };",
        to: `this.#voters = {
      incoming: config.voters.concat(config.learners),
      outgoing: config.votersOutgoing.length === 0 ? [] : config.votersOutgoing.concat(config.learners),
    };`,
      },
    ],
  },
  {
    name: "two-pending-confs",
    breaks: "no configuration change is proposed while another one is not applied",
    edits: [{ file: RAFT, from: "if (this.#pendingConfIndex > this.log.applied) return true;", to: "" }, UNCHECKED_CHANGES],
  },
  {
    name: "no-own-term-check-before-conf",
    breaks: "a leader proposes no configuration change before an entry of its term is committed",
    edits: [
      { file: RAFT, from: "if (!this.#ownTermCommitted) return true;", to: "" },
      {
        file: RAFT,
        from: "this.#pendingConfIndex = this.log.last;\n    this.#traceRole();",
        to: "this.#pendingConfIndex = 0;\n    this.#traceRole();",
      },
      UNCHECKED_CHANGES,
    ],
  },
  {
    name: "removed-keeps-campaigning",
    breaks: "a member that is no voter does not campaign",
    edits: [
      {
        file: RAFT,
        from: "if (this.tracker.isVoter(this.id) && this.#quarantine === undefined &&",
        to: "if (this.#quarantine === undefined &&",
      },
      { file: RAFT, from: "} else if (!this.tracker.isVoter(this.id)) {", to: "} else if (false) {" },
      {
        file: RAFT,
        from: `assert(own !== undefined, "the new leader is not in its configuration (I7)");
    own.acknowledged(this.log.durable);
    own.becomeReplicate();
    own.recentActive = true;`,
        to: `if (own !== undefined) {
      own.acknowledged(this.log.durable);
      own.becomeReplicate();
      own.recentActive = true;
    }`,
      },
    ],
  },
  {
    name: "apply-before-durable",
    breaks: "entries count, and are applied, only when they are durable here",
    edits: [
      { file: LOG, from: "return Math.min(this.committed, this.unstable.durable);", to: "return this.committed;" },
      {
        file: RAFT,
        from: "this.#uncommittedBytes += data.length;",
        to: `this.#uncommittedBytes += data.length;
    if (this.tracker.progress(this.id)?.acknowledged(this.log.last)) this.#maybeCommit();`,
      },
      { file: RAFT, from: "if (own?.acknowledged(this.log.durable) &&", to: "if (own?.acknowledged(this.log.last) &&" },
      {
        file: RAFT,
        from: 'assert((own?.match ?? 0) <= this.log.durable, "the leader counts its own entries that are not durable (I4)");',
        to: "",
      },
    ],
  },
  {
    name: "send-vote-before-durable",
    breaks: "a vote leaves only when a crash cannot make its giver forget it",
    edits: [
      { file: RAFT, from: "return this.term === this.#durableTerm && this.vote === this.#durableVote;", to: "return true;" },
      {
        file: RAFT,
        from: "this.#requestVotes(this.#otherVoters(), false, transfer);",
        to: "this.#requestVotes(this.#otherVoters(), false, transfer);\n    this.tracker.recordVote(this.id, true);\n    this.#countVotes();",
      },
    ],
  },
  {
    name: "send-ack-before-durable",
    breaks: "an append is acknowledged only when its entries are durable",
    edits: [{ file: RAFT, from: "if (index <= this.log.durable) this.#send(response);", to: "if (true) this.#send(response);" }],
  },
  {
    name: "accept-stale-append",
    breaks: "an append that finishes late does not count for what has replaced its entries",
    edits: [
      { file: UNSTABLE, from: "for (const record of this.#records) record.lastIndex = 0;", to: "" },
      { file: UNSTABLE, from: "for (const record of this.#records) if (record.lastIndex >= from) record.lastIndex = from - 1;", to: "" },
      { file: UNSTABLE, from: 'assert(record.lastIndex >= before, "appends in flight are out of order");', to: "" },
      { file: LOG, from: "assert(stored !== undefined && stored === this.term(record.lastIndex),", to: "assert(true," },
    ],
  },
  {
    name: "vote-without-log-check",
    breaks: "a vote goes only to a candidate whose log is at least as complete",
    edits: [{ file: RAFT, from: "free && this.log.isUpToDate(lastIndex, lastTerm) &&", to: "free &&" }],
  },
  {
    name: "vote-twice",
    breaks: "a member votes for one candidate in a term",
    edits: [{ file: RAFT, from: "const granted = free &&", to: "const granted =" }],
  },
  {
    name: "commit-beyond-covered",
    breaks: "a follower commits no further than the append covered",
    edits: [
      { file: RAFT, from: "log.commitTo(Math.min(request.commit, covered))", to: "log.commitTo(Math.min(request.commit, log.last))" },
    ],
  },
  {
    name: "heartbeat-commit-unclamped",
    breaks: "a heartbeat tells no commit index beyond what the follower is known to have",
    edits: [{ file: RAFT, from: "const commit = Math.min(peer.match, this.log.committed);", to: "const commit = this.log.committed;" }],
  },
  {
    name: "next-below-match",
    breaks: "after a refused append the leader goes back no further than to what the follower is known to have",
    edits: [
      {
        file: RAFT,
        from: 'if (!peer.rejected(response.index, hint)) return this.#ignore(response, "no-effect");',
        to: `if (!peer.rejected(response.index, hint)) return this.#ignore(response, "no-effect");
      peer.next = Math.max(1, Math.min(response.index, hint + 1, peer.match));`,
      },
    ],
  },
  {
    name: "inflight-leak",
    breaks: "acknowledged messages take no room in the window to a follower",
    edits: [{ file: "src/raft/tracker/inflights.ts", from: "this.#bytes -= this.#sizes[this.#start] as number;", to: "" }],
  },
  {
    name: "snapshot-without-conf",
    breaks: "the configuration comes with the snapshot",
    edits: [
      { file: RAFT, from: "this.tracker.switchTo(metadata.confState, log.last);", to: "" },
      { file: RAFT, from: "this.log.unstable.snapshot !== undefined || this.#appliedConf === this.tracker.config,", to: "true," },
    ],
  },
  {
    name: "commit-unlearned-from-confs",
    breaks: "after a restart all configuration changes in the log but the last are known to be committed",
    edits: [{ file: RAFT, from: "this.log.commitTo(this.#committedByConfChanges());", to: "" }],
  },
  {
    name: "transfer-without-catch-up",
    breaks: "while leadership is being transferred no proposals are taken, and the target campaigns only when it has everything",
    edits: [
      {
        file: RAFT,
        from: `if (this.transferee !== NO_MEMBER) return "transferring";
    if (this.#overLimit(data.length)) return "over-limit";
    this.#push("normal", data, context);`,
        to: `if (this.#overLimit(data.length)) return "over-limit";
    this.#push("normal", data, context);`,
      },
      {
        file: RAFT,
        from: 'if (this.transferee !== NO_MEMBER) {\n      this.#dropProposals(1, "transferring");',
        to: 'if (false) {\n      this.#dropProposals(1, "transferring");',
      },
      { file: RAFT, from: "if (target.match < this.log.last) return;", to: "" },
    ],
  },
  {
    name: "late-proposal-passed-on",
    breaks: "a forwarded proposal gets into the log in the term that it was made in or never, because its proposer makes it again",
    edits: [
      {
        file: RAFT,
        from: 'case "read-index-request":\n        return undefined;',
        to: 'case "propose":\n      case "read-index-request":\n        return undefined;',
      },
      {
        file: RAFT,
        from: 'if (this.role !== "leader") {\n      this.#dropProposals(message.entries.length, "no-leader");',
        to: `if (this.role !== "leader") {
      for (const { type, data } of message.entries) this.#forwardProposal(type, data);`,
      },
    ],
  },
  {
    name: "quarantined-votes",
    breaks: "a member that lost its log gives no vote before it is healed",
    edits: [
      {
        file: RAFT,
        from: "if (leader === NO_MEMBER || message.from !== leader || message.term !== term) return false;",
        to: `if (message.type === "vote-request") return true;
    if (leader === NO_MEMBER || message.from !== leader || message.term !== term) return false;`,
      },
    ],
  },
  {
    name: "reset-unmuted",
    breaks: "a member that lost its log counts in no quorum before its fence is committed",
    edits: [{ file: TRACKER, from: "peer.muted = true;", to: "" }],
  },
  {
    name: "former-acks-count",
    breaks: "what a member acknowledged before it lost its log does not count any more",
    edits: [{ file: RAFT, from: 'if (response.index < peer.fence) return this.#ignore(response, "before-fence");', to: "" }],
  },
];
