/**
 * Runs a program as in production: over a chosen transport, also from followers, with automatic
 * compaction, and with a long idle period between two busy ones.
 */
import type { WatchEvent } from "../../../src/client/index.ts";
import { type FaultRun, type FaultRunResult, faultRun } from "../../../src/testing/index.ts";
import type { Target } from "../../../src/testing/simulation/client-network.ts";
import type { FaultKind } from "../../../src/testing/simulation/fault-plan.ts";
import type { WorldOptions } from "../../../src/testing/simulation/world.ts";
import { isExpected, MEMBERS, type RecipeRun } from "./checks.ts";
import { type TransportName, transportOf } from "./transports.ts";

/** Several times the retention, and the silence after which a client checks a watch. */
const IDLE_MS = 15_000;
const RETENTION = "2s";
const OTHER_WRITES_EVERY_MS = 500;
const RECORDER = "recorder";

export interface Setup {
  readonly seed: number;
  readonly transport: TransportName;
  /** Clients connect only to the members that follow when the client is created. */
  readonly followers: boolean;
  /** The length of the busy periods together. */
  readonly busyMs: number;
  readonly faults?: readonly FaultKind[] | undefined;
}

export function runRecipe<T>(setup: Setup, body: (run: RecipeRun) => Promise<T>): Promise<FaultRunResult<T>> {
  const { seed, transport, followers, busyMs, faults } = setup;
  const world: WorldOptions = {
    autoCompactionRetention: RETENTION,
    // Node's HTTP/2 writes in a later iteration.
    iterationsPerEvent: transport === "grpc" ? 3 : 1,
    route(host, targets) {
      // A client whose name ends with "on m2" stays on that member.
      const named = targets.filter(({ name }) => host.name.endsWith(` on ${name}`));
      const chosen = named.length > 0 ? named : targets.filter((target) => !followers || !isLeader(target));
      const isRecorder = host.name.startsWith(RECORDER);
      const endpoints = chosen.map(({ name }) => name);
      return { endpoints, transport: transportOf(isRecorder ? "in-process" : transport, host, targets), hasFaults: !isRecorder };
    },
  };
  return faultRun({ seed, durationMs: busyMs + IDLE_MS, faults, world, body: (run) => body(extended(run, busyMs / 2)) });
}

function isLeader({ incarnation }: Target): boolean {
  return incarnation?.ready === true && incarnation.server?.isLeader === true;
}

function extended(run: FaultRun, idleAfterMs: number): RecipeRun {
  const idleFromMs = run.clock.monotonicMs() + idleAfterMs;
  const untilBusy = async (): Promise<void> => {
    const idleMs = run.clock.monotonicMs() - idleFromMs;
    if (idleMs >= 0 && idleMs < IDLE_MS) await run.sleep(IDLE_MS - idleMs);
  };
  void writeOtherKeys(run);
  return { ...run, untilBusy, history: record(run) };
}

/** A compaction passes a quiet watch only if the store's revision advances. */
async function writeOtherKeys(run: FaultRun): Promise<void> {
  const client = run.client(`${RECORDER} of the time`);
  while (!client.closed) await Promise.allSettled([client.put("time", ""), run.sleep(OTHER_WRITES_EVERY_MS)]);
}

/** Watches every member, because one that is cut off can miss revisions that the others compact. */
function record(run: FaultRun): readonly (readonly WatchEvent[])[] {
  const history: WatchEvent[][] = [];
  const next = (): number => (history.at(-1)?.[0]?.revision ?? 1) + 1;
  const follow = async (member: string): Promise<void> => {
    const client = run.client(`${RECORDER} on ${member}`);
    while (!client.closed) {
      try {
        for await (const { events } of client.watch("", { prefix: true, fromRevision: next() })) {
          const from = next();
          for (const event of events) {
            if (event.revision === next()) history.push([]);
            if (event.revision >= from) history.at(-1)?.push(event);
          }
        }
      } catch (error) {
        if (!isExpected(error)) throw error;
      }
      await run.sleep(100);
    }
  };
  for (const member of MEMBERS) void follow(member);
  return history;
}
