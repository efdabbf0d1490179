import type { Mutant } from "./mutant.ts";

const CHECKS = "src/server/services/limit-checks.ts";

export const LIMIT_MUTANTS: readonly Mutant[] = [
  {
    name: "limit-judges-selected-branch",
    breaks: "a limit holds although a comparison changes its result before the transaction is applied",
    edits: [
      {
        file: CHECKS,
        from: "for (const branch of branchesOf(write.request)) {",
        to: `const { compare = [] } = write.request as api.TxnRequest;
          const selected = store.reads.readOnlyTxnNow({ compare, success: [], failure: [] })?.succeeded ? 0 : 1;
          for (const branch of branchesOf(write.request).slice(selected, selected + 1)) {`,
      },
    ],
  },
  {
    name: "limit-forgets-abandoned-writes",
    breaks: "a proposed write counts toward its limit after its caller has given up",
    edits: [{ file: "src/server/consensus/proposals.ts", from: "reservation !== undefined && proposal.term > 0", to: "false" }],
  },
  {
    name: "ceiling-trusts-deletions",
    breaks: "racing transactions that each delete as much as they put stop at the ceiling",
    edits: [
      {
        file: CHECKS,
        from: "limit.exceededCeiling(demand.bytes, demand.puts)",
        to: "demand.keys > 0 ? limit.exceededCeiling(demand.bytes, demand.puts) : undefined",
      },
    ],
  },
  {
    name: "stricter-limit-raises-ceiling",
    breaks: "a stricter limit never raises the ceiling",
    edits: [{ file: "src/server/space/ceiling.ts", from: "(max < oldMax ? Math.min : Math.max)(fresh, oldCeiling)", to: "fresh" }],
  },
  {
    name: "restart-decides-ceiling",
    breaks: "a member has the stored ceiling after a restart",
    edits: [
      {
        file: "src/server/space/prefix-limits.ts",
        from: "limit.set(stored);",
        to: "limit.set(known ? stored : { ...stored, ceiling: undefined });",
      },
    ],
  },
];
