/** Packages the Helm chart as `helm package` does, but reproducibly and without Helm. */
import { readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../lib/setup.mjs";
import { compressed, tarOf } from "./tar.mjs";

const CHART = join(ROOT, "deploy/helm/holdfast");

/** @param {string} output */
export async function makeChart(output) {
  const names = readdirSync(CHART, { recursive: true }).filter((name) => statSync(join(CHART, name)).isFile());
  const files = Object.fromEntries(names.map((name) => [name, { bytes: readFileSync(join(CHART, name)) }]));
  writeFileSync(output, compressed(await tarOf(files, { prefix: "holdfast/" })));
}
