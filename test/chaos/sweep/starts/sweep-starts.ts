/**
 * Crashes a member before each change that a start or a recovery makes to its disk. Each point gets
 * a kill and several power losses. The start after a kill loses power too, because it finds changes
 * that look finished but were never fsynced. That happens at a random point, and in the worst case:
 * before each fsync, those changes are lost, while all later ones survive.
 */
import assert from "node:assert/strict";
import { seededRandom } from "../../../../src/base/random.ts";
import type { ModelDisk } from "../../../support/model-disk.ts";
import type { Image } from "../machine.ts";
import { Cluster, type Remains } from "./cluster.ts";
import { MEMBER_SCENARIOS } from "./member-scenarios.ts";
import { REPLICA_SCENARIOS } from "./replica-scenarios.ts";
import type { StartScenario } from "./scenario.ts";

export const START_SCENARIOS: Readonly<Record<string, StartScenario>> = { ...MEMBER_SCENARIOS, ...REPLICA_SCENARIOS };

export interface StartSweep {
  readonly seed: number;
  /** Uses one of so many points. */
  readonly every: number;
  readonly powerLosses: number;
  readonly stopAtFirst?: boolean;
}

export interface StartReport {
  /** Of the run without a crash. */
  readonly plans: readonly string[];
  readonly changes: readonly string[];
  /** The images that were different, and were started. */
  checked: number;
  readonly violations: string[];
}

interface Point {
  readonly what: string;
  readonly remains: Remains;
  /** For the worst case: the number of directory changes before the kill. */
  readonly inherited?: number;
}

/** The command polls through these files. They do not steer a start. */
const MAILBOX = /\/recovery\/(request|response)/;
/** For each kill. Some changes, such as the removal of a leftover file, are never fsynced. */
const WORST_CASES_MAX = 20;

export async function sweepStart(name: string, { seed, every, powerLosses, stopAtFirst }: StartSweep): Promise<StartReport> {
  const scenario = START_SCENARIOS[name] ?? assert.fail(`there is no scenario "${name}"`);
  const random = seededRandom(seed);
  const whole = await play(scenario, await prepare(scenario), 2, (count) => (count + seed) % every === 0);
  const report: StartReport = { plans: whole.plans, changes: whole.changes, checked: 0, violations: [] };
  if (whole.violation !== undefined) return { ...report, violations: [`${name}, without a crash: ${whole.violation}`] };

  const seen = new Set<string>();
  const check = async ({ what, remains, inherited }: Point, how: "kill" | "power-loss"): Promise<void> => {
    const image = (remains.images.get("a") as Image).clone();
    if (inherited !== undefined) image.disk.loseUnsyncedAmong(inherited);
    image.crash(how, random);
    const signature = [how, await signatureOf(image), remains.keys.length, Object.keys(remains.facts)].join();
    if (seen.has(signature) || (stopAtFirst === true && report.violations.length > 0)) return;
    seen.add(signature);
    report.checked += 1;
    const crashed = { ...remains, images: new Map([...remains.images, ["a", image]]) };
    const again = 1 + random.below(whole.changes.length);
    const { violation, points, worstCases } = await play(
      scenario,
      crashed,
      2 + report.checked,
      (count) => how === "kill" && count === again,
    );
    if (violation !== undefined) report.violations.push(`${name}, seed ${seed}, ${how} ${what}: ${violation}`);
    else if (how === "kill")
      for (const next of [...points, ...worstCases]) await check({ ...next, what: `${next.what}, after a kill ${what}` }, "power-loss");
  };
  for (const point of whole.points) {
    await check(point, "kill");
    for (let loss = 0; loss < powerLosses; loss++) await check(point, "power-loss");
  }
  return report;
}

async function prepare(scenario: StartScenario): Promise<Remains> {
  const cluster = new Cluster({ images: new Map(), keys: [], facts: {} }, 1);
  const remains = await cluster.run(Promise.resolve(scenario.prepare?.(cluster)).then(() => cluster.remains()));
  const { disk } = remains.images.get("a") as Image;
  for (const path of disk.filesBelow("")) await (await disk.open(path)).sync();
  for (const path of ["/", ...(await foldersOf(disk))]) await disk.syncDirectory(path);
  return remains;
}

async function signatureOf({ disk, stores }: Image): Promise<string> {
  return [disk.filesBelow("").map((path) => path + disk.checksum(path)), await foldersOf(disk), stores.signature()].join();
}

/** Some markers are empty directories. */
async function foldersOf(disk: ModelDisk, parent = "", files = new Set(disk.filesBelow(""))): Promise<string[]> {
  const folders = ((await disk.list(parent || "/")) ?? []).map((name) => `${parent}/${name}`).filter((path) => !files.has(path));
  return [...folders, ...(await Promise.all(folders.map((path) => foldersOf(disk, path, files)))).flat()];
}

/** Runs the scenario to its end. That end is a point too. */
async function play(scenario: StartScenario, from: Remains, seed: number, isPoint: (count: number) => boolean) {
  const cluster = new Cluster(from, seed);
  const points: Point[] = [];
  const changes: string[] = [];
  const inherited = cluster.disk.directoryChanges;
  const worstCases: Point[] = [];
  const addWorstCase = (when: string): void => {
    if (cluster.disk.hasUnsyncedAmong(inherited)) worstCases.push({ what: `(worst case) ${when}`, remains: cluster.remains(), inherited });
  };
  cluster.onChange = (what) => {
    if (what.startsWith("sync") && !MAILBOX.test(what) && worstCases.length < WORST_CASES_MAX) addWorstCase(`before ${what}`);
    if (!MAILBOX.test(what) && isPoint(changes.push(what)))
      points.push({ what: `before change ${changes.length} (${what})`, remains: cluster.remains() });
  };
  const work = async (): Promise<undefined> => {
    await scenario.run(cluster);
    const found = await cluster.keysOf("a");
    const lost = cluster.keys.filter((key) => !found.includes(key));
    assert(lost.length === 0, `${lost.length} of ${cluster.keys.length} acknowledged keys are lost`);
    await cluster.put("a");
    points.push({ what: "after the first write", remains: cluster.remains() });
    addWorstCase("after the first write");
    // Node retains a running replica through its abort signals.
    cluster.onChange = () => undefined;
    await cluster.stop(...cluster.servers.keys());
  };
  const violation = await cluster.run(work()).catch((error: unknown) => `${error} (plans: ${cluster.plans.join(", ")})`);
  return { points, worstCases, changes, violation, plans: cluster.plans };
}
