/**
 * How much clients get done while one fault follows the other, and after which of them they wait;
 * next to another server, if one is named.
 */
import { seededRandom } from "../../../src/base/random.ts";
import type { ServerKind } from "../../support/server-process.ts";
import { median } from "../medians.ts";
import type { Scenario, Stage } from "../scenario.ts";
import { playFaults, type RunFigures } from "../throughput/play.ts";
import { makeSchedule } from "../throughput/schedule.ts";

const DURATION_MS = 60_000;
const CLIENTS = 9;

async function playOnce(stage: Stage, kind: ServerKind): Promise<RunFigures> {
  const cluster = stage.cluster(3, { kind });
  await cluster.startAll();
  const schedule = makeSchedule(seededRandom(stage.seed), DURATION_MS);
  const figures = await playFaults(cluster, { schedule, durationMs: DURATION_MS, clients: CLIENTS, seed: stage.seed });
  await cluster.untilServing();
  await cluster.close();
  return figures;
}

function tell(stage: Stage, kind: ServerKind, { answered, faults, failures }: RunFigures): void {
  stage.note(`${kind.name}: ${answered} operations answered in ${DURATION_MS / 1000} s`);
  for (const name of new Set(faults.map(({ fault }) => `${fault.kind} ${fault.target}`))) {
    const alike = faults.filter(({ fault }) => name === `${fault.kind} ${fault.target}`);
    const each = (pick: (one: (typeof alike)[number]) => number): string =>
      alike.map((one) => String(Math.round(pick(one))).padStart(5)).join("");
    stage.note(
      `  ${name.padEnd(16)} first write after${each(({ firstMs }) => firstMs)} ms, all clients after${each(({ allMs }) => allMs)} ms, answered until the next fault${each((one) => one.answered)}`,
    );
  }
  for (const [why, count] of failures) stage.note(`  ${count} x ${why}`);
}

export const THROUGHPUT_SCENARIOS: readonly Scenario[] = [
  {
    name: "throughput",
    about:
      "three members are killed, frozen, stopped and relieved of the lead for 60 s under nine clients: how much is answered, and how long nobody writes after each fault; with --against in turns with a real etcd, which must not answer more",
    quick: false,
    async run(stage) {
      const kinds = stage.against === undefined ? [stage.kind] : [stage.against, stage.kind];
      const answered = new Map<ServerKind, number[]>(kinds.map((kind) => [kind, []]));
      for (let round = 0; round < stage.rounds(1, 3); round += 1) {
        for (const kind of kinds) {
          const figures = await playOnce(stage, kind);
          tell(stage, kind, figures);
          answered.get(kind)?.push(figures.answered);
        }
      }
      const [theirs, ours] = [stage.against, stage.kind].map((kind) => median((kind && answered.get(kind)) ?? []));
      stage.require((ours ?? 0) >= (theirs ?? 0), `${ours} operations answered, fewer than the other server's ${theirs}`);
    },
  },
];
