/**
 * One history: a seed chooses what happens to a real etcd cluster, and the oracle checks the
 * takeover.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type Random, seededRandom } from "../../../src/base/random.ts";
import type { ServerKind } from "../../support/server-process.ts";
import { AgedCluster } from "./cluster.ts";
import { checkTakeover } from "./oracle.ts";
import type { Programs, Version } from "./programs.ts";
import { fillLog, oneIn, pick, STEPS, type Step, untilVersion, upgrade, write } from "./steps.ts";

export interface HistoryOptions {
  readonly seed: number;
  readonly programs: Programs;
  readonly holdfast: ServerKind;
  /** The first of `PORTS` free ports. */
  readonly portBase: number;
}

export interface Outcome {
  /** `unfinished`: etcd itself failed before holdfast was involved. */
  readonly verdict: "passed" | "failed" | "unfinished";
  readonly steps: readonly string[];
  readonly error?: unknown;
  /** Data and logs, kept unless the history passed. */
  readonly directory: string;
}

/** The first version, and how many upgrades follow. */
const CAREERS: readonly (readonly [Version, number])[] = [
  ["3.4", 1],
  ["3.4", 2],
  ["3.4", 3],
  ["3.5", 0],
  ["3.5", 0],
  ["3.5", 1],
  ["3.5", 2],
  ["3.6", 0],
  ["3.6", 0],
  ["3.6", 1],
  ["3.7", 0],
  ["3.7", 0],
];

export async function runHistory({ seed, programs, holdfast, portBase }: HistoryOptions): Promise<Outcome> {
  const random = seededRandom(seed);
  const [first, upgrades] = pick(random, CAREERS);
  const isSkipped = !programs.has(first);
  const version = isSkipped ? "3.5" : first;
  const directory = mkdtempSync(join(tmpdir(), `holdfast-history-${seed}-`));
  const snapshotCount = pick(random, [7, 20, 20, 100_000]);
  const hasWalDirs = oneIn(random, 4);
  const cluster = new AgedCluster({ programs, directory, portBase, version, snapshotCount, hasWalDirs });
  const size = pick(random, [1, 1, 1, 2, 3, 3]);
  const steps = [`etcd ${version}, ${size} members, a snapshot every ${snapshotCount} entries${hasWalDirs ? ", --wal-dir" : ""}`];
  let verdict: Outcome["verdict"] = "unfinished";
  try {
    cluster.found(Array.from({ length: size }, (_, slot) => slot));
    await cluster.startAll();
    for (const step of planOf(random, upgrades - Number(isSkipped))) {
      const done = await step(cluster, random);
      if (done !== undefined) steps.push(done);
    }
    await untilVersion(cluster);
    verdict = "failed";
    await checkTakeover({ cluster, random, holdfast, note: (text) => steps.push(text) });
  } catch (error) {
    return { verdict, steps, error, directory };
  } finally {
    await cluster.close();
  }
  rmSync(directory, { recursive: true });
  return { verdict: "passed", steps, directory };
}

function planOf(random: Random, upgrades: number): Step[] {
  const plan = Array.from({ length: 4 + random.below(6) }, () => pick(random, STEPS));
  const fills = pick(random, [0, 0, 0, 0, 0, 0, 1, 2]);
  for (const step of [...Array<Step>(upgrades).fill(upgrade), ...Array<Step>(fills).fill(fillLog)])
    plan.splice(random.below(plan.length + 1), 0, step);
  return [write, ...plan];
}
