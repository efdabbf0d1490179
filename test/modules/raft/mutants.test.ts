/** The tests are only trusted if they notice deliberate breakages. Prints who noticed what. */
import { expect, test } from "vitest";
import { RAFT_MUTANTS } from "../../mutants/raft.ts";
import { someOf } from "../../support/amounts.ts";
import { importFaulty } from "../../support/faulty-code.ts";
import { verifying } from "../../support/verifying.ts";
import { noticedByCluster, noticedByProbe } from "./judge.ts";

verifying();

/** The random cluster seldom or never meets the situation; a probe has to catch these. */
const BY_PROBE: ReadonlySet<string> = new Set([
  "reset-vote-on-step-down",
  "read-without-round",
  "confirmed-by-successors",
  "confirmed-by-anybody",
  "reuse-read-token",
  "ack-full-log",
  "accept-stale-append",
  "commit-beyond-covered",
  "snapshot-without-conf",
  "transfer-without-catch-up",
  "commit-unlearned-from-confs",
  "late-proposal-passed-on",
  "quarantined-votes",
  "reset-unmuted",
  "former-acks-count",
]);

/**
 * Seeds that were quick to notice, where the first is not. Any others would do, after a longer
 * search.
 */
const QUICK: Readonly<Record<string, number>> = {
  "no-conflict-truncation": 5,
  "truncate-always": 5,
  "two-pending-confs": 4,
  "no-own-term-check-before-conf": 4,
  "vote-without-log-check": 38,
  "vote-twice": 10,
  "next-below-match": 2,
};

test("the sound core passes the same probes and seeds", () => {
  expect([noticedByProbe(), noticedByCluster()]).toEqual([undefined, undefined]);
});

test("every mutant is noticed", async () => {
  const rows: string[] = [];
  const missed: string[] = [];
  for (const { name } of someOf(RAFT_MUTANTS)) {
    const judge = await importFaulty<typeof import("./judge.ts")>([name], "test/modules/raft/judge.ts");
    // All seeds for nothing take long.
    const noticed = BY_PROBE.has(name) ? judge.noticedByProbe() : judge.noticedByCluster(QUICK[name]);
    rows.push(`${name.padEnd(32)} ${typeof noticed === "object" ? `seed ${noticed.seed}, ${noticed.check}` : (noticed ?? "-")}`);
    if (noticed === undefined) missed.push(name);
  }
  console.log(rows.join("\n"));
  expect(missed).toEqual([]);
}, 120_000);
