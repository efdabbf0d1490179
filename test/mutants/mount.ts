/** Faults in the console that an application mounts. */
import type { Mutant } from "./mutant.ts";

export const MOUNT_MUTANTS: readonly Mutant[] = [
  {
    name: "mount-forwards-cookies",
    breaks: "the application's cookies do not reach the member",
    edits: [{ file: "src/mount/proxy.ts", from: "/^(accept|", to: "/^(cookie|accept|" }],
  },
  {
    name: "mount-trusts-any-announcement",
    breaks: "a page of another origin cannot announce itself as the console's own page",
    edits: [{ file: "src/mount/own-origins.ts", from: "headers.origin !== undefined || ", to: "" }],
  },
];
