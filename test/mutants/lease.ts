import type { Edit, Mutant } from "./mutant.ts";

const LESSOR = "src/lease/lessor.ts";
const CLOCKS = "src/lease/lease-clocks.ts";
const KEEPER = "src/server/background/lease-keeper.ts";
const DEADLINES = "src/server/background/lease-deadlines.ts";

const COUNT_DURING_STALLS: Edit = { file: KEEPER, from: "lessor.stalled(ms);", to: "" };
const NEVER_TRANSFER: Edit = {
  file: "src/server/consensus/disk-watchdog.ts",
  from: "else if (driver.isLeader && (this.#wal.outrun || this.#store.outrun)) void this.#transfer();",
  to: "",
};

export const LEASE_MUTANTS: readonly Mutant[] = [
  {
    name: "expire-leases-on-follower",
    breaks: "only the leader, which hears of the renewals, ends leases",
    edits: [
      {
        file: LESSOR,
        from: "readonly #leases = new LargeMap<LeaseId, Lease>(hashOfId);",
        to: "readonly #leases = new LargeMap<LeaseId, Lease>(hashOfId);\n  readonly #ownEnds = new Map<LeaseId, number>();",
      },
      { file: LESSOR, from: "return granted;", to: "this.#ownEnds.set(id, nowMs + granted * 1000);\n    return granted;" },
      {
        file: LESSOR,
        from: "if (clocks === undefined || lease === undefined) return undefined;",
        to: `if (lease === undefined) return undefined;
    if (clocks === undefined) return this.#ownEnds.has(id) ? Math.max(this.#ownEnds.get(id) - nowMs, 0) : undefined;`,
      },
      {
        file: LESSOR,
        from: "if (clocks === undefined) return due;",
        to: "if (clocks === undefined) return [...this.#leases.keys()].filter((id) => this.#ownEnds.get(id) <= nowMs).slice(0, limit);",
      },
      { file: KEEPER, from: "if (!lessor.primary || !options.isLeader()) return;", to: "" },
    ],
  },
  {
    name: "keep-old-leaders-expiry",
    breaks: "a new leader gives every lease its whole time again: it has not heard of the renewals",
    edits: [
      {
        file: LESSOR,
        from: "clocks.heap.appendLatest(slot, expiryMs);",
        to: "clocks.heap.push(slot, expiryMs);\n        if (lease.formerEndMs !== undefined) clocks.restart(slot, lease.formerEndMs);",
      },
      {
        file: LESSOR,
        from: "this.#clocks = undefined;",
        to: `const clocks = this.#clocks;
    for (const lease of this.#leases.values()) if (clocks?.has(lease)) lease.formerEndMs = clocks.expiryMs(lease.slot);
    this.#clocks = undefined;`,
      },
    ],
  },
  {
    name: "renew-without-recheck",
    breaks: "a lease whose time is over is not renewed any more",
    edits: [
      { file: LESSOR, from: "if (clocks.dueMs(slot, now) <= now) return EXPIRED;", to: "" },
      // The wait for an unapplied expiry would hide the fault.
      {
        file: KEEPER,
        from: "this.#unapplied.appended(entries);",
        to: "this.#unapplied.appended(entries.filter(({ context }) => !context?.request?.leaderTerm));",
      },
    ],
  },
  {
    name: "checkpoint-race-unseen",
    breaks: "a renewal voids the checkpoints that are on their way through the log",
    edits: [{ file: KEEPER, from: " || checkpoints.isPending(id)", to: "" }],
  },
  {
    name: "renew-unapplied-revoke",
    breaks: "a lease is not renewed after any member has acknowledged its revocation",
    edits: [
      {
        file: KEEPER,
        from: "if (index <= options.appliedIndex()) return undefined;",
        to: "if (index <= options.appliedIndex() || options.lessor().exists(id)) return undefined;",
      },
    ],
  },
  {
    name: "overlook-unapplied-grant",
    breaks: "a lease is found after any member has acknowledged its grant",
    edits: [
      {
        file: KEEPER,
        from: "if (index <= options.appliedIndex()) return undefined;",
        to: "if (index <= options.appliedIndex() || !options.lessor().exists(id)) return undefined;",
      },
    ],
  },
  {
    name: "stalled-leader-expires-leases",
    breaks: "a lease that its client keeps alive survives a hung disk on the leader",
    edits: [
      {
        file: KEEPER,
        from: "if (this.#deadlines.catchingUp(id) === undefined) options.lessor().renew(id, this.nowMs());\n    const current",
        to: "const current",
      },
      { file: KEEPER, from: "this.#unapplied.lastChange(id);\n    if (index <=", to: "this.#lastIndex;\n    if (index <=" },
      COUNT_DURING_STALLS,
      NEVER_TRANSFER,
    ],
  },
  {
    name: "leases-count-during-stall",
    breaks: "no lease expires because of the server's own stall",
    edits: [COUNT_DURING_STALLS],
  },
  {
    name: "slow-leader-keeps-leading",
    breaks: "a leader whose disk lags transfers leadership to a healthy member",
    edits: [NEVER_TRANSFER],
  },
  {
    name: "lease-grace-unbounded",
    breaks: "an abandoned lease ends within a bounded grace period, however often the leader stalls",
    edits: [{ file: CLOCKS, from: "Math.min(expiryMs + owedMs, this.#get(slot, GRACE_START) + graceMs)", to: "expiryMs + owedMs" }],
  },
  {
    name: "lease-restarts-with-leader",
    breaks: "with autopilot, an abandoned lease ends however often the leader changes",
    edits: [{ file: "src/lease/checkpoint.ts", from: "? isInherited || ", to: "? " }],
  },
  {
    name: "lease-checkpoint-not-cleared",
    breaks: "a new leader does not count from a checkpoint that is older than a keep-alive",
    edits: [{ file: KEEPER, from: "keepAlive.checkpointed || checkpoints.isPending(id)", to: "false" }],
  },
  {
    name: "lease-deadline-ignored",
    breaks: "a deadline lease ends on time across restarts",
    edits: [{ file: DEADLINES, from: "options.lessor().applyDeadlines(wallMs, options.nowMs(), (id) => this.#moving.has(id));", to: "" }],
  },
  {
    name: "lease-deadline-by-own-clock",
    breaks: "one wrong wall clock does not end a deadline lease early",
    edits: [
      {
        file: DEADLINES,
        from: "const { wallMs } = time;",
        to: "const wallMs = options.clock.wallMs();",
      },
    ],
  },
  {
    name: "lease-deadline-not-moved",
    breaks: "a new leader does not end a key with a TTL at a deadline that is older than a keep-alive",
    edits: [{ file: KEEPER, from: "checkpoints.clear(id, { lightSignal }, deadlineMs)", to: "checkpoints.clear(id, { lightSignal })" }],
  },
  {
    name: "slow-leaders-flap",
    breaks: "leadership stays when the slowness follows the leader",
    edits: [{ file: "src/server/consensus/transfer-backoff.ts", from: "return this.#waitTicks === 0 ||", to: "return true ||" }],
  },
];
