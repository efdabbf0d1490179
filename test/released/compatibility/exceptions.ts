/**
 * The newest release's tests that this build need not pass. docs/internals/compatibility.md lists
 * the acceptable reasons.
 */
import type { Exception } from "./verdict.ts";

export const EXCEPTIONS: readonly Exception[] = [
  {
    reason: "The test replaces the tool's terminal in its own process. Here the tool is a child process, which has none.",
    failures: ["modules/continuous-backup/age-plugin.test.ts:49"],
  },
  {
    reason: "The test reads the names, the text or the imports of the package's modules.",
    failures: ["modules/client/portable.test.ts:32", "modules/client/portable.test.ts:44"],
  },
  {
    reason: "The changelog lists it: members and tools report etcd 3.7.5.",
    failures: [
      "modules/cli/ctl/process.test.ts:76",
      "modules/cli/process.test.ts:47",
      "modules/cli/service.test.ts:48",
      "modules/client/kv.test.ts:251",
    ],
  },
  {
    reason: "The changelog lists it: `createdAt` is enumerable in the results of `get` and `deadLetters`.",
    failures: ["modules/client/work-queue.test.ts:92", "modules/client/work-queue.test.ts:251"],
  },
  {
    reason: "The changelog lists it: a role must cover the whole prefix of a queue.",
    failures: ["modules/client/job-permissions.test.ts:78", "modules/client/job-permissions.test.ts: permission denied"],
  },
  {
    reason: "The changelog lists it: a secret that protects no port is rejected.",
    failures: ["docs/readme.test.ts:164", "docs/readme.test.ts:183"],
  },
  {
    reason: "The changelog lists it: an empty replica is rejected if its list is one other peer.",
    failures: ["modules/embed/join-cluster.test.ts: peers has only"],
  },
  {
    reason: "The changelog lists it: a replica without a secret does not start with an open port.",
    failures: ["suites/examples/service.test.ts: the peer port is not authenticated"],
  },
  {
    reason: "The changelog lists it: these mistakes are errors instead of warnings, or no longer mistakes.",
    failures: [
      "modules/client/app-data.test.ts: would select only the key",
      "modules/client/counterparts.test.ts: put has no option ttl",
      "modules/client/job-control.test.ts: expected [] to match object [ [ StringMatching",
      "modules/client/loading-view.test.ts: the view has not loaded yet",
      "modules/client/operation-codecs.test.ts: the value does not match its schema",
    ],
  },
  {
    reason: "The changelog lists it: `count` and `keys` need a selection.",
    failures: [
      "modules/client/counterparts.test.ts: keys would select only the key",
      "modules/client/ttl-leases.test.ts: count would select only the key",
      "packaging/nest.test.ts: count would select only the key",
    ],
  },
  {
    reason: "The message for an unknown option of `createClient` is now that of all other calls.",
    failures: ["modules/client/causes.test.ts: unknown client option"],
  },
  {
    reason: "The changelog lists it: a page of another origin needs `--cors`.",
    failures: ["modules/client/browser.test.ts:15"],
  },
];
