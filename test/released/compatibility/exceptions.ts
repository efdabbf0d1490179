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
      "modules/client/collection.test.ts:242",
      "suites/examples/flags.test.ts:48",
      "docs/guide.test.ts: is not assignable to type 'PartsOf<",
      "docs/guide.test.ts: has a function, but needs the paths",
      // The example that fails leaves its member running.
      "docs/guide.test.ts:213",
    ],
  },
  {
    reason: "The changelog lists it: `delete` accepts a key that ends in a slash, unless keys are stored below it.",
    failures: ["modules/client/app-data.test.ts:226"],
  },
  {
    reason: "The changelog lists it: `msgpack()` rejects an instance with `toJSON`, which it would change.",
    failures: ["modules/client/codecs.test.ts: a URL would be read as String"],
  },
  {
    reason: "The changelog lists it: `count` and `keys` always need a selection.",
    failures: [
      "modules/client/counterparts.test.ts: keys would select only the key",
      "modules/client/ttl-leases.test.ts: count would select only the key",
      "packaging/nest.test.ts: count would select only the key",
    ],
  },
  {
    reason: "The changelog lists it: `limit set` warns if no member compacts, and `doctor` shows a limit that rejects writes as full.",
    failures: ["modules/cli/ctl/limits.test.ts:55", "modules/cli/ctl/limits.test.ts:151"],
  },
  {
    reason: "The test plants a mutant in the release's sources, which the build replaces.",
    failures: [
      "suites/recipes/keyed-jobs.test.ts: it uses none of the files with the fault",
      "suites/recipes/keyed-jobs.test.ts: cannot be planted",
      "suites/recipes/ordered-jobs.test.ts: it uses none of the files with the fault",
    ],
  },
  {
    reason: "Node's own types have changed: `process.disconnect` is optional.",
    failures: ["suites/examples/examples.test.ts: examples/registry.ts(36,9): error TS2722"],
  },
];
