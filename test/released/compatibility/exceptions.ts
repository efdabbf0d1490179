/**
 * The newest release's tests that this build need not pass. test/suites.md lists
 * the acceptable reasons.
 */
import type { Exception } from "./verdict.ts";

export const EXCEPTIONS: readonly Exception[] = [
  {
    reason: "The test replaces the tool's terminal in its own process. Here the tool is a child process, which has none.",
    failures: ["modules/continuous-backup/age-plugin.test.ts:49"],
  },
  {
    reason: "The test reads the names, the text, the size or the imports of the package's modules.",
    failures: ["modules/embed/loading.test.ts:31", "modules/client/portable.test.ts:43", "modules/client/portable.test.ts:55"],
  },
  {
    reason: "The changelog lists it: an index has paths instead of a function.",
    failures: [
      "modules/client/collection.test.ts: has a function, but needs the paths",
      "modules/client/collection.test.ts:238",
      "modules/client/collection-calls.test.ts: has a function, but needs the paths",
      "modules/client/collection-deploys.test.ts: has a function, but needs the paths",
      "modules/client/collection-rules.test.ts: has a function, but needs the paths",
      "modules/client/fairness.test.ts: has a function, but needs the paths",
      "modules/client/schemas.test.ts: has a function, but needs the paths",
      "docs/guide.test.ts: is not assignable to type 'PartsOf<",
      "docs/guide.test.ts: has a function, but needs the paths",
      // The example that fails leaves its member running.
      "docs/guide.test.ts:207",
    ],
  },
  {
    reason: "The changelog lists it: a schema must accept its own output unchanged.",
    failures: [
      "modules/client/schemas.test.ts: a schema must accept its own output unchanged",
      "modules/client/schemas.test.ts:128",
      "modules/client/schemas.test.ts:139",
    ],
  },
  {
    reason: "The changelog lists it: a write after a read stores only the changed fields.",
    failures: [
      "modules/client/schemas.test.ts: the write replaces an item of a list",
      "modules/client/schemas.test.ts: set a renamed field's old name to undefined",
      "modules/client/schemas.test.ts:67",
      "modules/client/schemas.test.ts:111",
    ],
  },
  {
    reason: "The changelog lists it: an `stm` function that writes one of its keys through the client fails.",
    failures: ["modules/client/recipes.test.ts:244"],
  },
  {
    reason: "The changelog lists it: `leases.revoke` rejects the lease of a put with a long TTL.",
    failures: ["modules/client/ttl-leases.test.ts:146"],
  },
  {
    reason: "The changelog lists it: `backupRestore` is gone.",
    failures: [
      "docs/tutorial.test.ts: backupRestore no longer exists",
      "docs/readme.test.ts: backupRestore no longer exists",
      // The same program never listens.
      "docs/readme.test.ts:117",
    ],
  },
  {
    reason: "The changelog lists it: `ephemeral` replaces `shrinkOnClose`, and replicas with lasting disks keep their votes.",
    failures: ["modules/embed/join-cluster.test.ts: shrinkOnClose no longer exists", "modules/embed/join-cluster.test.ts:103"],
  },
  {
    reason: "The changelog lists it: only workers of 0.10.0 run beside this release, so it reports no older ones.",
    failures: ["modules/client/job-worker-level.test.ts:25", "modules/client/job-worker-level.test.ts:37"],
  },
];
