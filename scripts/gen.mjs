/**
 * `npm run gen` regenerates `src/api/gen` and the reference pages. `npm run gen -- <name>`
 * regenerates one kind of file, including those that need further tools.
 */
import { join } from "node:path";
import { endLike, runNode } from "./lib/child.mjs";
import { chooseProgram, typescript } from "./lib/programs.mjs";
import { prepareModules, ROOT } from "./lib/setup.mjs";

const GENERATORS = {
  api: { about: "src/api/gen, from proto/", args: typescript("scripts/gen-api.ts") },
  docs: { about: "the generated pages in docs/reference", args: typescript("scripts/gen-docs.ts") },
  manifests: { about: "deploy/kubernetes/three, from the Helm chart; needs helm", args: typescript("scripts/gen-manifests.ts") },
  screenshots: { about: "the console's screenshots; needs Chromium", args: [join(ROOT, "scripts/console-pictures.mjs")] },
  kubernetes: { about: "the console's table of Kubernetes fields; needs Go", args: [join(ROOT, "scripts/kubernetes-fields.mjs")] },
};

const chosen = process.argv.length > 2 ? [chooseProgram("gen", GENERATORS)] : [GENERATORS.api, GENERATORS.docs];
prepareModules();
for (const { args, options = [] } of chosen) {
  const result = await runNode([...args, ...options]);
  if (result.code !== 0) endLike(result);
}
