/** Plans that once failed, kept so that they are run again with every `.ci/run`. */
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { dirname, join } from "node:path";
import type { Plan } from "./plan.ts";

export interface Regression {
  /** Which property did not hold, and how that was put. */
  readonly check: string;
  readonly message: string;
  readonly plan: Plan;
}

/** In the repository, also when this file was compiled to somewhere else. */
const DIRECTORY = join(dirname(createRequire(import.meta.url).resolve("holdfast/package.json")), "test/chaos/sim/regressions");

export function regressionNames(): string[] {
  return readdirSync(DIRECTORY)
    .filter((name) => name.endsWith(".json"))
    .sort();
}

export function readRegression(name: string): Regression {
  return JSON.parse(readFileSync(join(DIRECTORY, name), "utf8")) as Regression;
}

/** Gives the path of the new file. */
export function storeRegression(regression: Regression): string {
  mkdirSync(DIRECTORY, { recursive: true });
  const path = join(DIRECTORY, `${regression.check.toLowerCase()}-seed-${regression.plan.seed}.json`);
  // A stack trace would put this machine's paths into the repository.
  const [message] = regression.message.split("\n");
  writeFileSync(path, `${JSON.stringify({ ...regression, message }, undefined, 2)}\n`);
  return path;
}
