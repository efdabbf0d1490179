/**
 * The released tests that this build need not pass. A break that can be undone never belongs here:
 * docs/internals/compatibility.md lists the acceptable reasons.
 */
import type { Exception } from "./verdict.ts";

export const EXCEPTIONS: readonly Exception[] = [
  // Two releases conflict.
  {
    reason: "0.4.0 rejects a grant with the ID of a deadline lease. Programs for 0.3.0 copy leases with their IDs.",
    failures: { e1b1365a: ["client/time-to-live.test.ts:135"] },
  },
  {
    reason: "0.1.0 closes the connection of a peer with a revoked certificate. Later releases respond with 401 and the reason.",
    failures: { "0bc424f": ["tls/peers.test.ts:128"] },
  },
  {
    reason: "In 0.1.0, closing a client rejects a watcher's next(). Later releases test that it ends the loop.",
    failures: {
      "0bc424f": [
        "client/grpc.test.ts:141",
        "client/http.test.ts:181",
        "client/kv.test.ts:269",
        "client/watch.test.ts:380",
        "embed/client.test.ts:120",
        "embed/client.test.ts: it did not fail",
      ],
    },
  },
  {
    reason: "A later release reworded this error message, and tests for the new text.",
    failures: {
      "0bc424f": [
        "client/grpc.test.ts:162",
        "client/grpc.test.ts:279",
        "client/kv.test.ts:188",
        "client/recipes.test.ts:431",
        "recipes/faults.test.ts:91",
      ],
      "5de6f9a": [
        "client/causes.test.ts:64",
        "client/grpc.test.ts:148",
        "client/kv.test.ts:188",
        "client/recipes.test.ts:433",
        "ctl/failures.test.ts: if the member requires TLS",
        "embed/ready.test.ts:41",
        "recipes/faults.test.ts:93",
      ],
      "8cbfb4d1": ["cli/ctl/failures.test.ts:90"],
    },
  },
  {
    reason: "This hook finds the lease of a test that stopped at a reworded error message.",
    failures: { "0bc424f": ["client/recipes.test.ts:322"], "5de6f9a": ["client/recipes.test.ts:324"] },
  },
  {
    reason: "A later release reworded this log message, and tests for the new text.",
    failures: {
      "0bc424f": ["tls/client-port.test.ts:106", "cli/process.test.ts:179", "cli/process.test.ts:227", "embed/tracing.test.ts:198"],
      "5de6f9a": [
        "cli/join.test.ts:115",
        "embed/tracing.test.ts:199",
        "tls/client-port.test.ts:125",
        "cli/process.test.ts:97",
        "cli/process.test.ts:159",
      ],
      "8cbfb4d1": ["cli/join.test.ts:118"],
    },
  },
  {
    reason: "0.4.0 tests that a first put gets its exact TTL, so the second cannot share that lease.",
    failures: { "8cbfb4d1": ["client/counterparts.test.ts:144"] },
  },
  {
    reason: "The test waits for a status text, and for a replica that has left to found a second cluster. 0.4.0 tests that it rejoins.",
    failures: { "8cbfb4d1": ["embed/join-cluster.test.ts:127", "embed/join-cluster.test.ts:128"] },
  },
  {
    reason: "The last step expects four voters. 0.4.0 keeps their number odd.",
    failures: { "8cbfb4d1": ["examples/service.test.ts: a removed replica returned: 4 members vote"] },
  },
  {
    reason: "0.3.0 tests that the metric has the backup's error, and 0.4.0 that it does not. Only a secured member hides it now.",
    failures: { e1b1365a: ["continuous-backup/restore.test.ts:274"] },
  },

  // The test depends on something internal.
  {
    reason: "The test replaces the tool's terminal in its own process. Here the tool is a child process, which has none.",
    failures: {
      fc63867c: ["continuous-backup/age-plugin.test.ts:49"],
      f2ac547e: ["modules/continuous-backup/age-plugin.test.ts:49"],
      "886ff241": ["modules/continuous-backup/age-plugin.test.ts:49"],
    },
  },
  {
    reason: "The test decodes a deadline from the lease ID of a short TTL. A row holds it now, so that keep-alives can move it.",
    failures: { e1b1365a: ["client/time-to-live.test.ts:97"] },
  },
  {
    reason: "The test compiles the release's client sources, which the run has partly replaced.",
    failures: { "0bc424f": ["client/portable.test.ts:50"], "5de6f9a": ["client/portable.test.ts:58"] },
  },
  {
    reason: "The test counts the files of the store, whose layout changed in 0.3.0.",
    failures: { "5de6f9a": ["cli/service.test.ts:38"] },
  },
  {
    reason: "The test lists all exports, to which later releases added joinCluster, attach, json and keyPath.",
    failures: {
      "0bc424f": ["readme.test.ts:98"],
      "5de6f9a": ["readme.test.ts:101"],
      "8cbfb4d1": ["docs/readme.test.ts:102"],
      e1b1365a: ["docs/readme.test.ts:128"],
      fc63867c: ["docs/readme.test.ts:149"],
      f2ac547e: ["docs/readme.test.ts:161"],
      "886ff241": ["docs/readme.test.ts:178"],
    },
  },
  {
    reason: "The test opens the build's store with the release's own backend, which rejects the newer format.",
    failures: { "5de6f9a": ["embed/second-opener.test.ts:68"] },
  },
  {
    reason: "The test lists a schedule's internal keys, to which 0.4.0 added one.",
    failures: { "8cbfb4d1": ["client/schedule.test.ts: expected [ 'failures', 'last-failure'"] },
  },
  {
    reason: "The test expects the name of a source file in a log line.",
    failures: {
      "8cbfb4d1": ['cli/service.test.ts: "caller": StringMatching'],
      e1b1365a: ['cli/service.test.ts: "caller": StringMatching'],
    },
  },
  {
    reason: "The test reads the names, the text or the imports of the package's modules.",
    failures: {
      "0bc424f": ["client/portable.test.ts:30", "client/portable.test.ts:43"],
      "5de6f9a": [
        "cli/process.test.ts:45",
        "client/portable.test.ts:31",
        "client/portable.test.ts:43",
        "embed/loading.test.ts:25",
        "embed/loading.test.ts:35",
      ],
      "8cbfb4d1": ["client/portable.test.ts:32", "client/portable.test.ts:44", "embed/loading.test.ts:28"],
      e1b1365a: ["client/portable.test.ts:32", "client/portable.test.ts:44"],
      fc63867c: ["client/portable.test.ts:32", "client/portable.test.ts:44"],
      f2ac547e: ["modules/client/portable.test.ts:32", "modules/client/portable.test.ts:44"],
      "886ff241": ["modules/client/portable.test.ts:32", "modules/client/portable.test.ts:44"],
    },
  },

  // The result depends on the machine's speed.
  {
    reason: "The test runs hundreds of commands and expects an empty stderr, where a slow command reports its progress.",
    notRun: {
      "8cbfb4d1": ["names each damaged object, and restores only what the cluster had"],
      e1b1365a: ["names each damaged object, and restores only what the cluster had"],
    },
  },
  {
    reason: "The test expects that the first entries of a cluster cause no snapshot, at an interval of 1 ms.",
    notRun: {
      fc63867c: ["names each damaged object, and restores only what the cluster had"],
      f2ac547e: ["names each damaged object, and restores only what the cluster had"],
    },
  },
  {
    reason: "The test expects the whole timeout in `grpc-timeout`, where every release sends the time that is left.",
    notRun: {
      "0bc424f": ["HTTP/JSON > says what is wrong when something else answers"],
      "5de6f9a": ["HTTP/JSON > says what is wrong when something else answers"],
    },
  },
  {
    reason: "The test expects a connection to be refused within 20 ms.",
    notRun: {
      "5de6f9a": ["when nobody listens: a warning after the first refusals, and the cause in the end"],
      "8cbfb4d1": ["when nobody listens: a warning after the first refusals, and the cause in the end"],
      e1b1365a: ["unreachable endpoints cause an early warning, and the final error has the cause"],
    },
  },
];
