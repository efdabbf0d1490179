import type { Mutant } from "./mutant.ts";

export const LOCK_MUTANTS: readonly Mutant[] = [
  {
    name: "start-without-lock",
    breaks: "who comes second to a member's directories does not get as far as reading them",
    edits: [
      {
        file: "src/server/start/bootstrap.ts",
        from: "const lock = config.inMemory ? NO_LOCK :",
        to: "const lock = true ? NO_LOCK :",
      },
    ],
  },
  {
    name: "write-without-hold",
    breaks: "a member that has lost its directories writes nothing there any more",
    edits: [{ file: "src/server/directory/lock-guarded-io.ts", from: "    lock.confirm();\n    confirmedMs =", to: "    confirmedMs =" }],
  },
];
