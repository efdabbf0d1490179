/** Writes a user's project, whose programs import the built package. */
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { build, type Plugin } from "esbuild";
import { ROOT } from "../../support/built.ts";
import { programWithWorkload } from "./guide-program.ts";

const NETWORK_CLIENT = `import { createClient } from "holdfast/client";
import { startWorkload } from "./workload.mjs";

const client = createClient({ endpoints: ["https://app:2379"], secret: process.env.CLUSTER_SECRET });
const workload = startWorkload(client);
process.once("SIGTERM", async () => {
  await workload.close();
  client.close();
});
`;

/** The workload is type-checked against the sources, but must run the package. */
const IMPORT_PACKAGE: Plugin = {
  name: "import-package",
  setup({ onResolve }) {
    onResolve({ filter: /\/src\/client\/index\.ts$/ }, () => ({ path: "holdfast/client", external: true }));
    onResolve({ filter: /\/src\/client\/concurrency\/index\.ts$/ }, () => ({ path: "holdfast/concurrency", external: true }));
  },
};

/** `app.mjs` is a replica, and `client.mjs` is the network client. */
export async function writeProject(directory: string): Promise<void> {
  mkdirSync(join(directory, "node_modules"));
  symlinkSync(ROOT, join(directory, "node_modules/holdfast"));
  const guide = readFileSync(join(ROOT, "docs/guides/embedded-cluster.md"), "utf8");
  writeFileSync(join(directory, "app.mjs"), programWithWorkload(guide));
  writeFileSync(join(directory, "client.mjs"), NETWORK_CLIENT);
  await build({
    entryPoints: [fileURLToPath(new URL("workload.ts", import.meta.url))],
    outfile: join(directory, "workload.mjs"),
    bundle: true,
    platform: "node",
    format: "esm",
    plugins: [IMPORT_PACKAGE],
  });
}
