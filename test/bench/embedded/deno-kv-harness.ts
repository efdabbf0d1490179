/** Runs the same workloads on an embedded member and on Deno KV, in interleaved runs. */
import { mkdtempSync, rmSync } from "node:fs";
import { createRequire } from "node:module";
import { join, resolve } from "node:path";
import { pathToFileURL } from "node:url";
import { inFlight } from "../in-flight.ts";
import { recordFigure } from "../series/figures.ts";

/** The part of `@deno/kv` that is used. It is not a dependency, so it has no types here. */
interface DenoKv<T> {
  get(key: DenoKey): Promise<DenoEntry<T | null>>;
  getMany(keys: readonly DenoKey[]): Promise<DenoEntry<T | null>[]>;
  list(selector: { prefix: DenoKey }, options: { limit: number; reverse?: boolean }): AsyncIterable<DenoEntry<T>>;
  atomic(): DenoAtomic<T>;
  close(): void;
}
export interface DenoAtomic<T> {
  check(entry: Omit<DenoEntry<T>, "value">): DenoAtomic<T>;
  set(key: DenoKey, value: T): DenoAtomic<T>;
  delete(key: DenoKey): DenoAtomic<T>;
  commit(): Promise<{ readonly ok: boolean }>;
}
interface DenoEntry<T> {
  readonly key: DenoKey;
  readonly value: T;
  /** Null if the key does not exist. */
  readonly versionstamp: string | null;
}
export type DenoKey = readonly (string | number)[];

type Build = typeof import("../../../src/index.ts") & typeof import("../../../src/client/concurrency/index.ts");

export interface Comparison {
  /** holdfast's build. */
  readonly dist: string;
  /** A project with `@deno/kv` installed. */
  readonly project: string;
  readonly directory: string;
  readonly rounds: number;
  readonly durationMs: number;
}

export type Workload<Store> = readonly [name: string, callers: number, call: (store: Store) => Promise<unknown>];

interface Benchmark<Store> {
  readonly table: string;
  /** The label of Deno KV's figures. */
  readonly rival: string;
  readonly workloads: readonly Workload<Store>[];
  openHoldfast(dist: string, dataDir: string): Promise<Store>;
  openDenoKv(project: string, file: string): Promise<Store>;
  fillAndCheck(store: Store): Promise<void>;
  /** Runs after each measurement, and is not timed. */
  cleanUp?(store: Store): Promise<void>;
}

export async function loadBuild(dist: string): Promise<Build> {
  const load = (path: string): Promise<object> => import(pathToFileURL(join(dist, path)).href);
  return { ...(await load("index.js")), ...(await load("client/concurrency/index.js")) } as Build;
}

export function openKv<T>(project: string, file: string): Promise<DenoKv<T>> {
  return createRequire(resolve(project, "package.json"))("@deno/kv").openKv(file);
}

async function callsPerSecond(callers: number, durationMs: number, call: () => Promise<unknown>): Promise<number> {
  let calls = 0;
  const began = performance.now();
  await inFlight(callers, callers, async () => {
    for (; performance.now() < began + durationMs; calls += 1) await call();
  });
  return (calls * 1000) / (performance.now() - began);
}

export async function compareStores<Store extends { close(): Promise<void> | void }>(
  { dist, project, directory, rounds, durationMs }: Comparison,
  benchmark: Benchmark<Store>,
): Promise<void> {
  const { table, rival, workloads } = benchmark;
  const measure = async (store: Store, [, callers, call]: Workload<Store>, ms: number): Promise<number> => {
    const rate = await callsPerSecond(callers, ms, () => call(store));
    await benchmark.cleanUp?.(store);
    return rate;
  };
  const data = mkdtempSync(join(directory, "holdfast-bench-"));
  const stores: Store[] = [];
  try {
    stores.push(await benchmark.openDenoKv(project, join(data, "deno.db")));
    stores.unshift(await benchmark.openHoldfast(dist, join(data, "holdfast")));
    for (const store of stores) {
      await benchmark.fillAndCheck(store);
      for (const workload of workloads) await measure(store, workload, durationMs / 2);
    }
    for (let round = 1; round <= rounds; round += 1) {
      console.log(`-- ${table}, round ${round} of ${rounds}`);
      for (const workload of workloads) {
        const [row] = workload;
        const rates: number[] = [];
        for (const store of stores) rates.push(await measure(store, workload, durationMs));
        const [ours = 0, theirs = 0] = rates;
        for (const [column, value] of Object.entries({ holdfast: ours, [rival]: theirs, Ratio: ours / theirs }))
          recordFigure({ table, row, column, value });
        console.log(`${row}: holdfast ${ours.toFixed(0)}/s, ${rival} ${theirs.toFixed(0)}/s, ratio ${(ours / theirs).toFixed(2)}`);
      }
    }
  } finally {
    for (const store of stores) await store.close();
    rmSync(data, { recursive: true, force: true });
  }
}
