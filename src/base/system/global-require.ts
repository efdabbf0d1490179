/**
 * Lets CommonJS dependencies load inside a program that esbuild has bundled into an ES module. They
 * require Node's modules, for which esbuild's stub looks for a global `require`, or else throws.
 */

import { builtin } from "./builtin.ts";
import { installedFile } from "./installed.ts";

let loading = 0;

/** Defines the global only while `load` runs, and only if holdfast is inside another bundle. */
export async function withGlobalRequire<Module>(load: () => Promise<Module>): Promise<Module> {
  if (loading === 0 && (isInstalled() || "require" in globalThis)) return load();
  loading += 1;
  Reflect.set(globalThis, "require", requireBuiltin);
  try {
    return await load();
  } finally {
    loading -= 1;
    if (loading === 0) Reflect.deleteProperty(globalThis, "require");
  }
}

/** Only holdfast's own package and its executable have this file. */
function isInstalled(): boolean {
  return installedFile("dist/cli/log-callers.json") !== undefined;
}

/** It must throw for other names, because packages probe for optional ones. */
function requireBuiltin(name: string): unknown {
  const module = builtin(name);
  if (module === undefined) throw new Error(`cannot require ${name} inside an ES module bundle`);
  return module;
}
