/**
 * Takes the place of `base/system/require.ts` in the executable: packages are in the same file, and
 * native code is in its assets.
 */
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import { loadAddon } from "./addons.ts";
import { asset, textOf } from "./assets.ts";

/** Only names the program in stacks. */
export const HERE = "file:///holdfast";

/** The bundler includes the modules listed here, and runs each on first use. */
const PACKAGES: Readonly<Record<string, () => unknown>> = {
  bcryptjs: () => require("bcryptjs"),
  "prom-client": () => require("prom-client"),
  yaml: () => require("yaml"),
  koffi: () => loadAddon("koffi"),
};

export function requirePackage(name: string): unknown {
  const load = PACKAGES[name];
  if (load === undefined) throw new EtcdError("package-not-found", GrpcCode.FailedPrecondition, `the executable has no package ${name}`);
  return load();
}

/** Threads do not see the packages of the main one. */
export const requireText = (name: string): string =>
  `(() => { const module = { exports: {} }; ((module, exports) => {${textOf(asset(`text/${name}`))}\n})(module, module.exports); return module.exports; })()`;

export const requireAddon = loadAddon;
