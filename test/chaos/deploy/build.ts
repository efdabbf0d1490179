/** Bundles the deployment test's worker, with models in place of the operating system. */
import { readFileSync } from "node:fs";
import { join, relative } from "node:path";
import type { Plugin } from "esbuild";
import { parse } from "yaml";
import { type Bundle, bundle } from "../../support/faulty-code.ts";
import type { DeployPlan } from "./orchestrator.ts";

type Substitute = keyof typeof import("./system/substitutes.ts");

/** All that differs from production: by module, the exports that `src` gets from substitutes.ts. */
const SEAMS: Readonly<Record<string, readonly Substitute[]>> = {
  "node:crypto": ["randomUUID"],
  "node:fs": ["existsSync", "readlinkSync"],
  "node:http": ["createServer", "request"],
  "node:os": ["hostname"],
  "node:zlib": ["brotliCompress", "brotliDecompress"],
  "src/add-ons/continuous-backup/bucket/open-bucket.ts": ["openBucket"],
  "src/storage/backend/segments/codec.ts": ["threadedCodec"],
  "src/base/system/clock.ts": ["systemClock"],
  "src/base/system/descriptors.ts": ["descriptorLimit"],
  "src/base/system/garbage-collector.ts": ["collectNearLimit"],
  "src/base/system/random.ts": ["systemRandom"],
  "src/client/concurrency/replacement.ts": ["enlist"],
  "src/client/grpc/index.ts": ["grpc"],
  "src/embed/listeners/client-listeners.ts": ["ClientListeners"],
  "src/embed/instance/dependencies.ts": ["diskOf", "serverDependencies"],
  "src/embed/instance/private-files.ts": ["warnOfOpenDirectories"],
  "src/embed/transports/host-directory.ts": ["HostDirectory"],
  "src/embed/discovery/machine.ts": ["systemMachine"],
  "src/transports/index.ts": ["buildMetricsApp", "ClientPort"],
};

const seams: Plugin = {
  name: "seams",
  setup({ initialOptions, onResolve, onLoad }) {
    const root = initialOptions.absWorkingDir as string;
    // As in a container. Locks store the process id, so the real one would make runs differ.
    initialOptions.define = { "process.pid": "1", CHART_PROBES: JSON.stringify(chartProbes(root)) };
    onResolve({ filter: /./, namespace: "file" }, ({ path, importer, resolveDir }) => {
      const module = path.startsWith(".") ? relative(root, join(resolveDir, path)) : path;
      return module in SEAMS && relative(root, importer).startsWith("src/") ? { path: module, namespace: "seam" } : undefined;
    });
    onLoad({ filter: /./, namespace: "seam" }, ({ path }) => ({
      resolveDir: root,
      contents: `export * from "${path.replace(/^src/, "./src")}";
        export { ${SEAMS[path]} } from "./test/chaos/deploy/system/substitutes.ts";`,
    }));
  },
};

/** These lines of the template are plain YAML, so Helm is not needed. */
function chartProbes(root: string): unknown {
  const template = readFileSync(join(root, "deploy/helm/holdfast/templates/members.yaml"), "utf8");
  return parse(template.match(/^( +)\w+Probe:\n(\1 .*\n)+/gm)?.join("") ?? "");
}

export function bundleDeployWorker(mutants: readonly string[]): Promise<Bundle> {
  return bundle(mutants, ["test/chaos/deploy/worker-child.ts"], [seams]);
}

/** It only ends an endless loop. The rare scenarios take twenty times as long as an average deploy. */
export function timeoutMsOf({ deploys, scenarios }: Omit<DeployPlan, "seed">): number {
  return 300_000 + (scenarios === undefined ? 5000 : 100_000) * deploys;
}
