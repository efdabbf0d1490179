/**
 * `npm run suite -- helm [SCENARIO...]` runs the chart and the plain manifests under a real control
 * plane. test/suites.md says what it needs.
 */
import assert from "node:assert/strict";
import { mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { prepareBuild, ROOT } from "../../support/built.ts";
import { namedMachines } from "../examples/machines.ts";
import { ControlPlane } from "./control-plane.ts";
import { Installation } from "./installation.ts";
import { PodRunner } from "./pod-runner.ts";
import { RELEASED, RELEASED_IMAGE, SCENARIOS } from "./scenarios.ts";

const { HOLDFAST_KUBERNETES: tools } = process.env;
assert(tools !== undefined, "HOLDFAST_KUBERNETES must name a directory with helm, kubectl, kube-apiserver and kube-controller-manager");
assert(process.pid === 1, "this program needs namespaces of its own: run npm run suite -- helm");
const names = process.argv.length > 2 ? process.argv.slice(2) : Object.keys(SCENARIOS);
for (const name of names) assert(name in SCENARIOS, `${name} is not one of ${Object.keys(SCENARIOS).join(", ")}`);

prepareBuild();
process.chdir(ROOT);
const directory = mkdtempSync(join(tmpdir(), "holdfast-helm-"));
console.log(`logs and volumes: ${directory}\n${RELEASED_IMAGE} runs from ${RELEASED}`);
const machines = await namedMachines(directory);
const plane = new ControlPlane(resolve(tools), directory);
await plane.start();
const checkoutOf = (image: string): string => (image === RELEASED_IMAGE ? RELEASED : ROOT);
const pods = new PodRunner({ plane, directory, hostsFile: join(directory, "pod-hosts"), checkoutOf }, machines);

// Concurrently, because they mostly wait for probes.
let failed = 0;
await Promise.all(
  names.map(async (name) => {
    try {
      await SCENARIOS[name]?.(await Installation.create(name, plane, pods), directory);
    } catch (error) {
      failed += 1;
      console.error(`${name} failed:`, error);
    }
  }),
);
console.log(`${names.length - failed} passed, ${failed} failed`);
process.exit(failed === 0 ? 0 : 1);
